#include "tests/convergence/language_model.hpp"

#include <doctest/doctest.h>

#include <random>

namespace gossamer::convergence::language_model_test {
namespace {

// The gradient by one parameter, by finite differences of the loss.
Matrix differences(LanguageModel& model, std::size_t parameter, const Sequences& text) {
  constexpr float kStep = 0.01F;
  Matrix rises = model.parameters()[parameter];
  for (Eigen::Index i = 0; i < rises.size(); ++i) {
    float& weight = model.parameters()[parameter].data()[i];
    const float before = weight;
    weight = before + kStep;
    const double above = model.loss(text);
    weight = before - kStep;
    rises.data()[i] = static_cast<float>((above - model.loss(text)) / (2 * kStep));
    weight = before;
  }
  return rises;
}

}  // namespace

TEST_CASE("the language model's gradient is what its loss rises by") {
  constexpr int kCharacters = 11;
  LanguageModel model({.characters = kCharacters, .embedding = 3, .hidden = 5}, 1);
  std::mt19937 random(2);
  Sequences text(7, 4);
  for (int& character : text.reshaped()) character = static_cast<int>(random() % kCharacters);
  std::vector<Matrix> gradient = model.parameters();
  model.backpropagate(text, gradient);
  for (std::size_t parameter = 0; parameter < gradient.size(); ++parameter) {
    CAPTURE(parameter);
    const Matrix expected = differences(model, parameter, text);
    // Losses are rounded to some 1e-7 each and the step is 0.01, so that a difference is off by some 1e-5.
    CHECK((gradient[parameter] - expected).cwiseAbs().maxCoeff() < 1e-4F);
    CHECK(expected.norm() > 1e-2F);
  }
}

}  // namespace gossamer::convergence::language_model_test
