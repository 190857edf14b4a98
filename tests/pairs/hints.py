"""Which features work together. A hint only steers the plan: the library's answers decide what counts as covered.

Each line says that a job with the feature on the left should match the pattern on the right (see job.py). A feature
without a line goes with all others. If the library refuses it in many jobs, a line saves their time."""

COMPRESSING = "choco|choco-push-sum|deepsqueeze|dcd|ecd"
PLAIN = "average|push-sum|moniqua|powergossip|moshpit|pairwise"
CHANGING = "one-peer-exponential|base|moshpit|matching"
DIRECTED = "exponential|equitopo"
GRAPHS = f"{CHANGING}|{DIRECTED}|random-regular|small-world|erdos-renyi|grid|path|star|barbell|file"
MIXES = "mix|Outer|Gossip|OuterGroup"
GROUPS = "Group|OuterGroup"
NETWORK = "transport=tcp|ucx|auto"
LOSSLESS = "codec=identity|"

#: What a job takes if it needs some value of the key.
PREFERRED = {"transport": "tcp"}

#: Ranks take long to connect or to step under these features, so such a job is large only where a pair asks for that.
COSTLY = "secret_file", "encrypt=on", "transport=ucx|auto", "on_failure=shrink", "codec=auto", "meet", "quorum"
LARGE = "ranks=4|5|6|7|8"

#: Otherwise the library refuses the job.
REFUSED_WITHOUT = [
    ("call=mix", "mixing mixing!=pairwise"),
    ("call=Outer", "mixing!=pairwise"),
    ("call=push", f"{LOSSLESS} !granularity mixing!=push-sum|choco-push-sum on_failure!=shrink"),
    ("call=comm.allreduce|sharded", "on_failure!=shrink"),
    ("call=pool|study", "!on_failure"),
    ("call=sharded|Outer|Gossip|OuterGroup", "codec!=signsgd|signum|dgc|sgc"),
    ("call=State|Group", "!every !period !outer !fragments !late mixing=mean|"),
    ("call=State", "!on_failure"),
    ("call=OuterGroup", f"every mixing!={COMPRESSING}|{PLAIN}"),
    (f"call={GROUPS}", "on_failure=shrink"),
    ("fragments", "every mixing=mean"),
    ("late", "mixing=mean|average|push-sum"),
    ("period", "every"),
    ("outer=iso|adaptive|unblended", "mixing=mean"),
    ("mixing=mean", "codec!=signsgd|signum|dgc|sgc"),
    (f"mixing={PLAIN}", LOSSLESS),
    (f"mixing={COMPRESSING}|{PLAIN}", "!granularity"),
    ("mixing=choco|choco-push-sum|dcd|ecd|powergossip", f"topology!={CHANGING}"),
    ("mixing=powergossip|pairwise", f"topology!={DIRECTED}|one-peer-exponential"),
    ("mixing=moshpit", "topology=moshpit|matching|complete|auto"),
    ("mixing=pairwise", "!staleness !every !every_from !period !outer"),
    ("staleness", f"topology!={CHANGING}"),
    ("weights", f"topology!={CHANGING}"),
    ("weights=metropolis|laplacian", f"topology!={DIRECTED}"),
    ("weights=uniform|out-uniform", "topology!=small-world|erdos-renyi|grid|path|star|barbell"),
    ("weights=given", "topology=file"),
    ("topology=random-regular|small-world", "ranks!=1|2"),
    ("on_failure=continue", "mixing=average|push-sum|moniqua|pairwise"),
    ("on_failure=shrink", f"{NETWORK} topology!=file|moshpit|random-regular|small-world"),
    ("encrypt=on", "transport!=ucx"),
    ("transport=mpi", "!call"),  # No job is an MPI program.
]

#: Otherwise the feature is idle.
IDLE_WITHOUT = [
    ("every|every_from|period|outer|fragments|late", f"call={MIXES} mixing!=pairwise"),
    ("every_from", "every"),
    ("empty_loss", "call=arrays"),
    ("mixing", f"call={MIXES}|push"),
    ("call=push", "mixing=average|pairwise"),
    ("mixing=pairwise", "call=push|Gossip"),
    ("staleness", "call=push"),
    (f"topology={GRAPHS}", f"mixing={COMPRESSING}|{PLAIN}"),
    ("weights", f"mixing={COMPRESSING}|{PLAIN} mixing!=pairwise"),
    ("meet|patience|quorum|job|port", "on_failure=shrink"),
    ("interface|shortcuts|secret_file|encrypt", f"{NETWORK} hosts!=one"),
    ("caches", "node!=off"),
    ("caches|node", "hosts!=each"),
    ("node=on|2", "hosts=two"),
    ("nonfinite=spread", f"call!={MIXES}|push"),
    ("message_kib", "call!=push model=layers"),
    ("call=State", "model=layers"),
    ("granularity|min_compress", "model=layers"),
    ("min_compress", "codec codec!=identity"),
    ("granularity=model", "codec codec!=identity"),
    ("call=comm.allreduce|Outer|Gossip|OuterGroup", "codec!=powersgd|lowrank|gradzip"),
    ("bootstrap", "!call"),  # The ranks meet by an all-gather of the test.
    ("strain=network", "transport=tcp hosts!=one"),
]
