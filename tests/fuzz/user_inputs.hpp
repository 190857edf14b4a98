#pragma once

#include "tests/fuzz/parsers.hpp"

/// The parsers of what users write and save. See Parser.
namespace gossamer::test::fuzz {

/// The input is the text of a configuration, with which simulated ranks then average a tensor.
void read_configuration(Bytes input);
std::vector<Input> some_configurations();

/// The first byte chooses the ending of a graph's file, and the other bytes are the file.
void read_graph(Bytes input);
std::vector<Input> some_graphs();

/// The first byte chooses a codec or a gossip method. The other bytes are changes to the ranks' saved states, whose
/// checksums are then mended. The ranks load these states, and go on.
void read_state(Bytes input);
std::vector<Input> some_states();

/// The input is the state of a pool without its checksum. Two ranks load the state, and go on.
void read_pool(Bytes input);
std::vector<Input> some_pools();

/// The input is a file for `gossamer codecs --input`.
void read_gradients(Bytes input);
std::vector<Input> some_gradient_files();

}  // namespace gossamer::test::fuzz
