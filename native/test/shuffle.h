// std::shuffle gives another order in each C++ library. This one lets a seed replay on every
// system.
#pragma once

#include <cstdint>
#include <random>
#include <utility>
#include <vector>

namespace clustor::test {

// Fisher-Yates with one draw for two positions.
template <typename Item>
void Shuffle(std::vector<Item>* items, std::mt19937_64* random) {
  const auto below = [random](uint64_t bound) {
    return static_cast<uint64_t>(static_cast<__uint128_t>((*random)()) * bound >> 64);
  };
  std::vector<Item>& all = *items;
  if (all.empty()) return;
  size_t next = 1;
  if (all.size() % 2 == 0) std::swap(all[next++], all[below(2)]);
  for (; next < all.size(); next += 2) {
    const uint64_t both = below((next + 1) * (next + 2));
    std::swap(all[next], all[both / (next + 2)]);
    std::swap(all[next + 1], all[both % (next + 2)]);
  }
}

}  // namespace clustor::test
