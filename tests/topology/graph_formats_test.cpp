// Graphs as other programs write them, and as people type and save them.
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "tests/support/paths.hpp"
#include "tests/support/skip.hpp"
#include "tests/topology/graphs_cases.hpp"
#include "tests/topology/temporary_graph.hpp"
#include "topology/graphs/readers/graph_file.hpp"

namespace gossamer::test::graph_formats_test {
namespace {

/// "0-1 2>0*0.25": an edge both ways, and one from rank 2 to rank 0 with its weight; in alphabetical order.
std::string edges_in(const std::string& ending, const std::string& text) {
  const TemporaryGraph file(ending, text);
  std::multiset<std::string> edges;
  for (const FileEdge& edge : read_graph_file(file.path()).edges) {
    const bool turned = !edge.one_way && edge.to < edge.from;
    edges.insert((turned ? edge.to : edge.from) + (edge.one_way ? ">" : "-") + (turned ? edge.from : edge.to) +
                 (edge.weight.empty() ? "" : "*" + edge.weight));
  }
  std::string joined;
  for (const std::string& edge : edges) joined += (joined.empty() ? "" : " ") + edge;
  return joined;
}

std::string refusal(const std::string& ending, const std::string& text) {
  const TemporaryGraph file(ending, text);
  const std::string said = graph_refusal(file.spec(), 4);
  return said.starts_with(file.path()) ? said.substr(file.path().size()) : said;
}

struct Case {
  std::string text;
  std::string edges;
};

// By the language's definition, https://graphviz.org/doc/info/lang.html.
const std::vector<Case>& dot_cases() {
  static const std::vector<Case> cases = {
      {"graph { 0; 1; 2; 3; 0 -- 1 -- 2 -- 3; 0 -- {2 3} }", "0-1 0-2 0-3 1-2 2-3"},
      {"graph { {0 1} -- {2 3} }", "0-2 0-3 1-2 1-3"},
      {"graph { {0; 1} -- 2 -- subgraph x {3 4} }", "0-2 1-2 2-3 2-4"},
      {"graph { subgraph x {1; {2}} 0 -- subgraph x {3} }", "0-1 0-2 0-3"},
      {"graph { subgraph x {1} subgraph y { 0 -- subgraph x {3} } }", "0-3"},
      {"digraph { subgraph x {1} -> subgraph x {2} }", "1>1 1>2 2>1 2>2"},
      {"graph { 0, 1 -- 2, 3 }", "0-2 0-3 1-2 1-3"},
      {"graph { 0 -- 1 2 -- 3 }", "0-1 2-3"},
      {"GRAPH g { 0:a:ne -- \"1\":b; label=x; graph [a=b, c=d; e=f] [g=h] }", "0-1"},
      {"digraph \"a } b\" { 0 -> 1 -> 0; 2 -> 1 }", "0>1 1>0 2>1"},
      {"strict graph { 0 -- 1; 1 -- 0; 0 -- 1 -- 2 }", "0-1 1-2"},
      {"graph { 0 -- 1 // 0 -- 2\n# 0 -- 3\n/* 0 -- 4\n*/ 1 -- 2 }", "0-1 1-2"},
      {"graph { 0 -- 1 [label=<<b>-- 2</b><br/>>]; 1 -- 2 [label=\"a \\\" -- 3 ;\"] }", "0-1 1-2"},
      {"graph { \"1\\\n0\" -- \"1\" + \"1\"; -1 -- .5; a_1 -- é }", "-1-.5 10-11 a_1-é"},
      {"graph { 0 -- 1; } \n\n", "0-1"},
      {"graph {}", ""},
  };
  return cases;
}

/// The edges that Graphviz finds, as edges_in() writes them.
std::string edges_by_graphviz(const std::string& text) {
  const TemporaryGraph file(".dot", text);
  const std::unique_ptr<FILE, int (*)(FILE*)> pipe(popen(("dot -Tplain " + file.path() + " 2>&1").c_str(), "r"),
                                                   pclose);
  REQUIRE(pipe != nullptr);
  std::string plain;
  std::array<char, 4096> piece{};
  while (const std::size_t got = std::fread(piece.data(), 1, piece.size(), pipe.get())) plain.append(piece.data(), got);
  const bool directed = text.find("digraph") != std::string::npos;
  std::multiset<std::string> edges;
  std::size_t start = plain.starts_with("edge ") ? 0 : plain.find("\nedge ");
  for (; start != std::string::npos; start = plain.find("\nedge ", start + 1)) {
    std::istringstream words(plain.substr(start + 6, 80));
    std::string from;
    std::string to;
    words >> from >> to;
    for (std::string* name : {&from, &to}) std::erase(*name, '"');
    if (!directed && to < from) std::swap(from, to);
    edges.insert(from + (directed ? ">" : "-") + to);
  }
  std::string joined;
  for (const std::string& edge : edges) joined += (joined.empty() ? "" : " ") + edge;
  return joined;
}

}  // namespace

TEST_CASE("what other programs write by themselves is one graph, whatever they call its vertices") {
  const Matrix undirected = {
      {0.5, 0.25, 0.25, 0}, {0.25, 0.625, 0, 0.125}, {0.25, 0, 0.5, 0.25}, {0, 0.125, 0.25, 0.625}};
  const Matrix directed = {{0.75, 0, 0.25, 0}, {0.25, 0.75, 0, 0}, {0, 0, 0.75, 0.25}, {0, 0.125, 0, 0.875}};
  std::size_t files = 0;
  for (const auto& [folder, expected] : {std::pair("undirected", undirected), std::pair("directed", directed)}) {
    for (const auto& file : std::filesystem::directory_iterator(source_path("tests/topology/graph_files/") + folder)) {
      INFO(file.path().string());
      const Topology topology = graph("file:" + file.path().string(), 4);
      CHECK(mixing_matrix(topology) == expected);
      CHECK(topology.warning().empty());
      ++files;
    }
  }
  CHECK(files > 20);
}

// The ring's mixing matrix has the eigenvalues 1 − 0.2 (1 − cos(kπ/2)).
TEST_CASE("weights whose key is declared for nodes, as Cytoscape declares it, are those of the edges") {
  std::string text = "<graphml><key attr.name='weight' for='node' id='weight'/><graph edgedefault='undirected'>";
  for (int rank = 0; rank < 4; ++rank) {
    text += sentence("<edge source='", rank, "' target='", (rank + 1) % 4, "'><data key='weight'>0.1</data></edge>");
  }
  CHECK(graph(TemporaryGraph(".graphml", text + "</graph></graphml>").spec(), 4).spectral_gap() ==
        doctest::Approx(0.2));
}

namespace {

/// Files of one edge with the datum `name`, in every way in which a format can say that. Pairs of ending and text.
std::vector<std::pair<std::string, std::string>> files_with_datum(const std::string& name) {
  const std::string edge = "<edge source='0' target='1'";
  const std::string graphml = "<graphml><key id='k' for='edge' attr.name='" + name + "'>";
  const std::string graphml_edge = "</key><graph edgedefault='undirected'>" + edge;
  const std::string gexf = "<gexf><graph><attributes class='edge'><attribute id='0' title='" + name + "'>";
  const std::string gexf_edge = "</attribute></attributes><edges>" + edge;
  return {{".dot", "graph { 0 -- 1 [" + name + "=0.25] }"},
          {".dot", "graph { edge [" + name + "=0.25] 0 -- 1 }"},
          {".graphml", graphml + graphml_edge + "><data key='k'>0.25</data></edge></graph></graphml>"},
          {".graphml", graphml + "<default>0.25</default>" + graphml_edge + "/></graph></graphml>"},
          {".gexf", gexf + gexf_edge +
                        "><attvalues><attvalue for='0' value='0.25'/></attvalues></edge></edges>"
                        "</graph></gexf>"},
          {".gexf", gexf + "<default>0.25</default>" + gexf_edge + "/></edges></graph></gexf>"},
          {".xgmml", "<graph>" + edge + "><att name='" + name + "' value='0.25'/></edge></graph>"},
          {".gml", "graph [ edge [ source 0 target 1 " + name + " 0.25 ] ]"},
          {".txt", "0 1 {'color': (1, 0, 0), '" + name + "': 0.25}"}};
}

std::string warning_of(const std::string& ending, const std::string& text) {
  return graph(TemporaryGraph(ending, text).spec(), 2).warning();
}

}  // namespace

TEST_CASE("in every format a datum of edges is their weight, or is named as left out") {
  for (const char* name : {"weight", "Weight", "WEIGHT"}) {
    for (const auto& [ending, text] : files_with_datum(name)) {
      INFO(text);
      CHECK(edges_in(ending, text) == "0-1*0.25");
      CHECK(warning_of(ending, text).empty());
    }
  }
  for (const auto& [ending, text] : files_with_datum("cost")) {
    INFO(text);
    CHECK(warning_of(ending, text).find("left out: 'cost' of edges (line 1). The graph has no weights") !=
          std::string::npos);
  }
}

TEST_CASE("other data that a reader leaves out are named") {
  const std::string graphml = "<graphml><graph edgedefault='undirected'><edge source='0' target='1' ";
  const std::vector<std::array<std::string, 3>> cases = {
      {".dot", "graph { 0 [weight=0.5]\n0 -- 1 }", "'weight' of vertices (line 1)"},
      {".dot", "graph { 0 [label=1] 1 [label=0] 0 -- 1 }", "'label' of vertices"},
      {".dot", "graph {\n0 -- 1 [label=0.25] }", "'label' of edges (line 2)"},
      {".graphml", graphml + "weight='0.25'/></graph></graphml>", "'weight' of edges"},
      {".graphml", graphml + "/><node id='0'><data key='weight'>1</data></node></graph></graphml>", "of vertices"},
      {".gml", "graph [ edge [ source 0 target 1 value 0.5 weight 0.25 ] ]", "'value' of edges"},
      {".gml", "graph [ node [ id 0 label \"1\" ] node [ id 1 label \"2\" ] edge [ source 0 target 1 ] ]", "label'"},
      {".csv", "Source,Target,Weight,cost\n0,1,0.25,3\n", "'cost' of edges (line 2)"},
      {".csv", "Source,Target\n0,1,0.25\n", "'column 3' of edges"},
      {".sif", "0 0.25 1\n", "'type' of edges"}};
  for (const auto& [ending, text, words] : cases) {
    INFO(text);
    CHECK(warning_of(ending, text).find(words) != std::string::npos);
  }
}

TEST_CASE("Graphviz's language, all of it") {
  for (const Case& expected : dot_cases()) {
    INFO(expected.text);
    CHECK(edges_in(".dot", expected.text) == expected.edges);
  }
}

TEST_CASE("Graphviz finds the same edges") {
  if (std::system("command -v dot >/dev/null 2>&1") != 0) return test::skip("Graphviz is not installed");
  for (const Case& expected : dot_cases()) {
    INFO(expected.text);
    CHECK(edges_by_graphviz(expected.text) == expected.edges);
  }
}

TEST_CASE("attributes of Graphviz's edges: defaults hold from where they stand, in subgraphs for these alone") {
  CHECK(edges_in(".dot", "graph { edge [weight=0.5]; 0 -- 1; 1 -- 2 [weight=0.25] }") == "0-1*0.5 1-2*0.25");
  CHECK(edges_in(".dot", "graph { edge [weight=0.5] { edge [weight=.25]; 0 -- 1 } 1 -- 2 }") == "0-1*.25 1-2*0.5");
  CHECK(edges_in(".dot", "graph { 0 -- 1; edge [weight=0.5]; 1 -- 2 }") == "0-1 1-2*0.5");
  CHECK(edges_in(".dot", "graph { subgraph a { edge [weight=1e-05] } 0 -- 1; subgraph a { 1 -- 2 } }") ==
        "0-1 1-2*1e-05");
  CHECK(edges_in(".dot", "graph { subgraph a {} edge [weight=0.5] subgraph a { 0 -- 1 } }") == "0-1*0.5");
  CHECK(edges_in(".dot", "graph { 0 -- 1 -- 2 [color=red weight=\"0.5\"] }") == "0-1*0.5 1-2*0.5");
  CHECK(edges_in(".dot", "strict graph { edge [weight=0.5]; 0 -- 1 [weight=0.25]; 1 -- 0 }") == "0-1*0.25");
  CHECK(edges_in(".dot", "digraph { 0 -> 1 [dir=both]; edge [dir=none]; 1 -> 2; 2 -> 3 [dir=back] }") == "0-1 1-2 3>2");
  CHECK(edges_in(".dot", "graph { 0 -- 1 [dir=forward] }") == "0>1");
}

TEST_CASE("what is not of Graphviz's language is refused by its line") {
  CHECK(refusal(".dot", "graph {\n 0 -> 1 }") ==
        ", line 2: this is not Graphviz's language: expected '--' in a graph, found '->'");
  CHECK(refusal(".dot", "graph { 0 -- 1a }").find("'1a' is neither a number nor a name") != std::string::npos);
  CHECK(refusal(".dot", "graph { 0 -- 1 } graph { 1 -- 2 }").find("expected the end of the file") != std::string::npos);
  CHECK(refusal(".dot", "graph { \"0 -- 1 }") == ", line 1: this string does not end");
  CHECK(refusal(".dot", "graph { /* 0 -- 1 }") == ", line 1: this comment does not end");
  CHECK(refusal(".dot", "graph " + std::string(1'000'000, '{')) ==
        ", line 1: more than 100 subgraphs are in each other");
  CHECK(refusal(".dot", "graph { 0 -- 1 -- 0 }") == ", line 1: this edge is given twice");
}

TEST_CASE("GraphML: defaults, directions, keys by name, nested graphs, prefixes") {
  const auto graphml = [](const std::string& keys, const std::string& inside) {
    return edges_in(".graphml",
                    "<graphml>" + keys + "<graph edgedefault='undirected'>" + inside + "</graph></graphml>");
  };
  const std::string weight = "<key id='d1' for='edge' attr.name='weight'><default>0.1</default></key>";
  CHECK(graphml(weight, "<edge source='0' target='1'/>") == "0-1*0.1");
  CHECK(graphml(weight, "<edge source='0' target='1'><data key='d1'> 0.2 </data></edge>") == "0-1*0.2");
  CHECK(graphml("<key id='weight' for='edge'/>", "<edge source='0' target='1'><data key='weight'>0.2</data></edge>") ==
        "0-1*0.2");
  CHECK(graphml("<key id='a' attr.name='weight' for='node'/>",
                "<edge source='0' target='1'><data key='a'>0.2</data></edge>") == "0-1*0.2");
  CHECK(graphml("<key id='a' attr.name='weight' for='node'><default>0.2</default></key>",
                "<edge source='0' target='1'/>") == "0-1");
  CHECK(graphml("<key id='a' attr.name='weight' for='edge'/><key id='b' attr.name='weight' for='edge'/>",
                "<edge source='0' target='1'><data key='a'>1</data></edge>"
                "<edge source='1' target='2'><data key='b'><![CDATA[0.5]]></data></edge>") == "0-1*1 1-2*0.5");
  CHECK(graphml("", "<edge source='0' target='1' directed='true'/><edge source='1' target='2'/>") == "0>1 1-2");
  CHECK(graphml("",
                "<node id='0'><graph edgedefault='directed'><edge source='1' target='2'/></graph></node>"
                "<edge source='0' target='1'/>") == "0-1 1>2");
  CHECK(edges_in(".graphml",
                 "<?xml version='1.0'?><!DOCTYPE graphml><!-- <edge> --><g:graphml xmlns:g='x'><g:graph "
                 "edgedefault = \"directed\"\n><g:edge source='0' target='1'></g:edge></g:graph></g:graphml>") ==
        "0>1");
}

TEST_CASE("a character reference in XML stands for its character") {
  CHECK(edges_in(".graphml",
                 "<graphml><graph edgedefault='undirected'><node id='0'/><node id='&#49;'/>"
                 "<edge source='&#x30;' target='1'/></graph></graphml>") == "0-1");
}

TEST_CASE("XML that a strict parser would refuse is read, as long as its tags are in order") {
  const std::string edge = "<edge source='0' target='1'/>";
  for (const std::string& text :
       {"\n\n<?xml version='1.0' encoding='UTF-16'?><graph>" + edge, "<graph label='R&D <1> &nbsp;'>a & b" + edge,
        "<?xml version='1.0' encoding='UTF-8'?><graph label='caf\xE9'>" + edge,
        "<graph a='1' a='2'><!-- a -- b -->" + edge, "<!DOCTYPE graph SYSTEM 'absent.dtd'><graph>" + edge}) {
    INFO(text);
    CHECK(edges_in(".xgmml", text + "</graph>") == "0-1");
  }
}

TEST_CASE("XML that is broken, or says more than is read, is refused by its line") {
  const auto graphml = [](const std::string& inside) {
    return refusal(".graphml", "<graphml>\n<graph edgedefault='undirected'>" + inside + "</graph></graphml>");
  };
  CHECK(graphml("<hyperedge/>") == ", line 2: an edge of more than two ends, <hyperedge>, is not read");
  CHECK(graphml("<edge source='0' target='1' directed='yes'/>") == ", line 2: directed is 'yes'; it is true or false");
  CHECK(graphml("<edge></graph>") == ", line 2: this is not XML: </graph> closes no element");
  CHECK(graphml("</graph><graph edgedefault='directed'>") == ", line 2: a second graph begins here");
  CHECK(graphml("<edge source='0").starts_with(", line 2: this is not XML: a tag does not end"));
  CHECK(graphml("\n<edge source='0' target='1' weight=0.5/>").starts_with(", line 3: this is not XML: a tag does"));
  CHECK(refusal(".gexf", "<gexf/>\n<gexf/>") == ", line 2: this is not XML: there is a second root element");
  CHECK(refusal(".gexf", "<gexf/>\nx") == ", line 2: this is not XML: there is text outside of all elements");
  CHECK(refusal(".gexf", "\n<!DOCTYPE gexf [<!ENTITY a 'b'><!ENTITY c '&a;&a;'>]><gexf>&c;</gexf>") ==
        ", line 2: a document type of its own is not read");
  std::string deep;
  for (int i = 0; i < 100'000; ++i) deep += "<node>";
  CHECK(graphml(deep) == ", line 2: this is not XML: </graph> closes no element");
  CHECK(refusal(".gexf", "<gexf><graph mode='dynamic'/></gexf>") ==
        ", line 1: a graph that changes with time is not read");
  CHECK(refusal(".txt", "<svg/>").starts_with(" has no graph in its element <svg>. Graphs are read from files .dot"));
}

TEST_CASE("GEXF: an edge without a weight has the weight 1, and each may have its own direction") {
  CHECK(edges_in(".gexf",
                 "<gexf><graph><edges><edge source='0' target='1' weight='0.5'/><edge source='1' target='2' "
                 "type='directed'/><edge source='2' target='3' type='mutual'/></edges></graph></gexf>") ==
        "0-1*0.5 1>2*1 2-3*1");
}

TEST_CASE("GML: lists in lists, comments, and text before the graph") {
  CHECK(edges_in(".gml",
                 "# made by hand\nVersion 1 Creator \"a ] b\" graph [ directed 1 node [ id 0 graphics [ x 1 ] ]\n"
                 "edge [ source 0 target 1 graphics [ source 3 ] ] edge [ source 1 target 2 directed 0 ] ]") ==
        "0>1 1-2");
  CHECK(refusal(".gml", "graph [ edge [ source 0 ]") == ", line 1: 'graph [' is not closed");
  CHECK(edges_in(".gml", "graph [ node [ id 0 label \"[\" ] edge [ source 0 target 1 label \"]\" key \"\" ] ]") ==
        "0-1");
  CHECK(refusal(".gml", "hello") == ", line 1: 'hello' has no value");
}

TEST_CASE("XGMML: weights belong to the edge around them, and edges that refer to others are none") {
  CHECK(edges_in(".xgmml",
                 "<graph directed='1'><edge source='0' target='1'><att name='weight' value='0.5'/></edge>"
                 "<edge href='#1'><att name='weight' value='2'/></edge></graph>") == "0>1*0.5");
  CHECK(edges_in(".xgmml", "<graph><edge href='#1'><att name='weight' value='2'/></edge></graph>") == "");
}

TEST_CASE("SIF: one line may have several edges") {
  CHECK(edges_in(".sif", "0\tinteracts with\t1\n1\tpp\t2\t3\n4\n") == "0-1 1-2 1-3");
  CHECK(edges_in(".sif", "0 pp 1\n") == "0-1");
  CHECK(refusal(".sif", "0 1\n") == ", line 1: '0 1' is not of the form 'rank type rank …'");
}

TEST_CASE("lists: separators, headers, quotes, and numbers as spreadsheets and printf write them") {
  const std::string expected = "0-1*0.25 1-2*0.5";
  for (const std::string text :
       {"0 1 0.25\n1 2 0.5\n", "0,1,0.25\n1,2,0.5", "0, 1, 0.25\n1 ,2 ,0.5\n", "0;1;0.25\n\n1;2;0.5\n;;\n",
        "0;1;0,25\n1;2;0,5\n", "0 1 0,25\n1 2 0,5\n", "0\t1\t0,25\n1\t2\t0,5\n", "\"0\",\"1\",\"0,25\"\n1,2,0.5,,\n",
        "Source,Target,Weight\n0,1,0.25\n1,2,0.5\n", "weight;to;from\n0,25;1;0\n0,5;2;1\n",
        "\"\",\"from\",\"to\",\"weight\"\n\"1\",0,1,0.25\n\"2\",1,2,0.5\n", "sep=;\n0;1;0.25\n1;2;0.5\n",
        "source\ttarget\tlabel\tweight\n0\t1\t\t0.25\n1\t2\t# a\t0.5\n", "# i j w\n0 1 0.25 # first\n1 2 0.5\n",
        "0 1 {'weight': 0.25}\n1 2 {'color': '#f00', 'weight': np.float64(0.5)}\n"}) {
    INFO(text);
    CHECK(edges_in(".csv", text) == expected);
  }
  const TemporaryGraph printed(".txt", "  0   1  +0.25\n  1   2 2.5e-01\n 2.0 0.000e+00 0.250\n");
  CHECK(graph(printed.spec(), 3).at(0, 0).self_weight == 0.5);
  CHECK(edges_in(".csv", "Source,Target,Type\n0,1,Directed\n1,2,Undirected\n") == "0>1 1-2");
  CHECK(edges_in(".csv", "from,to,weight,directed\n0,1,0.5,TRUE\n1,2,0.5,false\n") == "0>1*0.5 1-2*0.5");
}

TEST_CASE("lists that could be misread are refused") {
  CHECK(refusal(".csv", "a,b\n0,1\n") ==
        ", line 1: this is neither an edge 'rank rank [weight]' nor a header with the columns Source and Target");
  CHECK(refusal(".csv", "Source,Target,cost\n0,1,3\n") ==
        ", line 1: what is in the column 'cost'? If it has the weights of edges, call it Weight");
  CHECK(refusal(".txt", "0 2 3\n1\n") == ", line 2: '1' is not of the form 'rank rank [weight]'");
  CHECK(refusal(".csv", "0,\"1\n") == ", line 1: a quote is not closed");
  for (const std::string& text : {std::string("*Vertices 2\n1 \"0\"\n"), std::string("{\"elements\": {}}"),
                                  std::string("[[0, 1]]"), std::string("PK\x03\x04\0\0", 6)}) {
    INFO(text);
    CHECK(refusal(".txt", text)
              .starts_with(" is in none of the formats that are known. Graphs are read from files .dot"));
  }
}

TEST_CASE("files of any system: byte order marks, line ends, UTF-16, endings in capitals") {
  const auto utf16 = [](const std::string& text, bool low_first) {
    std::string wide = low_first ? "\xFF\xFE" : "\xFE\xFF";
    for (const char letter : text) wide += low_first ? std::string{letter, '\0'} : std::string{'\0', letter};
    return wide;
  };
  const std::string lines = "0 1\r\n1 2\r\n";
  for (const std::string& text : {lines, "\xEF\xBB\xBF" + lines, utf16(lines, true), utf16(lines, false),
                                  std::string("0 1\r1 2\r"), std::string("0 1\n1 2")}) {
    CHECK(edges_in(".txt", text) == "0-1 1-2");
  }
  const std::string graphml =
      "\xEF\xBB\xBF<graphml><graph edgedefault='directed'><edge source='0' target='1'/></graph></graphml>";
  CHECK(edges_in(".GRAPHML", graphml) == "0>1");
  CHECK(edges_in(".xml", graphml) == "0>1");
  CHECK(edges_in(".DOT", utf16("graph { \"1\\\r\n\" -- 0 }", true)) == "0-1");
  for (const char* ending : {".txt", ".dot", ".graphml"}) {
    CHECK(refusal(ending, utf16(lines, true).substr(2)).find("UTF-16 without a byte order mark") != std::string::npos);
  }
  for (const char* nothing : {"", "\xEF\xBB\xBF", " \r\n\t\n"})
    CHECK(refusal(".dot", nothing) == ": the file is empty");
}

TEST_CASE("vertices are called what their user calls them, if these are ranks") {
  const auto named = [](const char* first, const char* second, const char* third) {
    const auto node = [](int id, const char* label) {
      return "node [ id " + std::to_string(id) + " label \"" + label + "\" ] ";
    };
    const TemporaryGraph file(".gml", "graph [ " + node(0, first) + node(1, second) + node(2, third) +
                                          "edge [ source 0 target 1 ] edge [ source 1 target 2 ] ]");
    const Topology path = graph(file.spec(), 3);
    int middle = 0;
    while (path.at(middle, 0).in.size() < 2) ++middle;
    return middle;
  };
  CHECK(named("1", "2", "0") == 2);
  CHECK(named("a", "b", "c") == 1);
  CHECK(named("1", "2", "3") == 1);
  CHECK(named("0", "0", "1") == 1);
}

TEST_CASE("GraphML: ids that are ranks stay so, whatever names are beside them") {
  const auto middle = [](const std::string& prefix) {
    std::string text = "<graphml><graph edgedefault='undirected'>";
    for (const char* id_and_name : {"01", "12", "20"}) {
      text += "<node id='" + prefix + id_and_name[0] + "'><data key='name'>" + id_and_name[1] + "</data></node>";
    }
    for (const char* ends : {"01", "12"}) {
      text += "<edge source='" + prefix + ends[0] + "' target='" + prefix + ends[1] + "'/>";
    }
    const TemporaryGraph file(".graphml", text + "</graph></graphml>");
    const Topology path = graph(file.spec(), 3);
    return path.at(1, 0).in.size() == 2 ? 1 : 2;
  };
  CHECK(middle("") == 1);
  CHECK(middle("n") == 2);
}

TEST_CASE("weights that are all 1 are none, unless somebody has typed them") {
  const Matrix none = mixing_matrix(graph(TemporaryGraph(".txt", "0 1\n1 2\n2 0\n").spec(), 3));
  for (const char* text :
       {"Source,Target,Weight\n0,1,1\n1,2,1.0\n2,0,1\n", "0 1 {'weight': 1}\n1 2 {'weight': 1}\n0 2 {'weight': 1.0}"}) {
    const TemporaryGraph ones(".csv", text);
    CHECK(mixing_matrix(graph(ones.spec(), 3)) == none);
  }
  CHECK(refusal(".txt", "0 1 1\n1 2 1\n")
            .ends_with("what rank 1 takes from others sums to 2; with its own weight it sums to 1"));
}

TEST_CASE("a file beyond the limit is refused, and so is a graph") {
  const TemporaryGraph large(".txt", "0 1\n");
  std::filesystem::resize_file(large.path(), kMostGraphBytes + 1);
  CHECK(graph_refusal(large.spec(), 2).ends_with(" is larger than 64 MiB, the most that is read"));
  std::string many = "graph { {";
  for (int i = 0; i < 4000; ++i) many += std::to_string(i) + ' ';
  CHECK(refusal(".dot", many + "} -- subgraph x {" + many.substr(9) + "} }") ==
        ", line 1: the graph has more than 4000000 edges, the most that are read");
}

TEST_CASE("a path with blanks, commas and more, in quotes or without") {
  const TemporaryGraph file(" my graph, 2.txt", "0 1\n1 2\n");
  CHECK(graph("file:\"" + file.path() + "\"", 3).size() == 3);
  CHECK(graph("file:'" + file.path() + "',directed=off", 3).size() == 3);
  CHECK(graph("file:" + file.path(), 3).size() == 3);
}

}  // namespace gossamer::test::graph_formats_test
