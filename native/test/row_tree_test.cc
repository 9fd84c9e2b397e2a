// The rows of the key-value machine against std::map.
#include "rows/row_tree.h"

#include <array>
#include <deque>
#include <map>
#include <random>
#include <string>

#include "check.h"
#include "rows/key_text.h"
#include "rows/plain_commands.h"

namespace clustor::test {
namespace {

struct ModelRow {
  std::string value;
  uint64_t version = 0;
};

struct Pair {
  RowTree tree;
  std::map<std::string, ModelRow> model;
};

bool AreEqual(const Pair& pair) {
  auto expected = pair.model.begin();
  uint64_t bytes = 0;
  bool is_equal = true;
  pair.tree.Visit("", [&](const Row& row) {
    is_equal = expected != pair.model.end() && row.key() == expected->first &&
               row.value() == expected->second.value && row.version == expected->second.version;
    bytes += row.key().size() + row.value().size();
    if (is_equal) ++expected;
    return is_equal;
  });
  return is_equal && expected == pair.model.end() && pair.tree.count() == pair.model.size() &&
         pair.tree.content_bytes() == bytes;
}

void Put(RowTree* tree, const std::string& key, const std::string& value, uint64_t version) {
  RowTree::Cursor at = tree->Seek(key);
  tree->Put(&at, value, version);
}

// Keys that share short and long prefixes, are prefixes of each other, or end in zero bytes.
std::string KeyOf(uint64_t number) {
  const std::string digits = std::to_string(number / 4);
  switch (number % 4) {
    case 0:
      return digits;
    case 1:
      return std::string(70, 'p') + digits;
    case 2:
      return digits.substr(0, 1) + "/tenant/orders/" + digits;
    default:
      return digits + std::string(number % 3 + 1, '\0');
  }
}

// Grows and shrinks a tree in turns, with copies of several ages.
bool FollowsModel(uint64_t seed, uint64_t key_count, uint64_t steps) {
  std::mt19937_64 random(seed);
  Pair now;
  std::deque<Pair> copies;
  for (uint64_t step = 1; step <= steps; ++step) {
    const bool grows = (4 * step / steps) % 2 == 0;
    const std::string key = KeyOf(grows ? random() % key_count : step % key_count);
    RowTree::Cursor at = now.tree.Seek(key);
    if ((at.row() != nullptr) != now.model.contains(key)) return false;
    if (random() % 20 < (grows ? 17 : 1)) {
      const size_t bytes = random() % 500 == 0 ? random() % 30'000 : random() % 100;
      const std::string value(bytes, static_cast<char>(step));
      now.tree.Put(&at, value, step);
      now.model[key] = {value, step};
    } else if (at.row() != nullptr) {
      now.tree.Erase(&at);
      now.model.erase(key);
    }
    if (random() % 50 == 0) now.tree.Tidy(random() % 200);
    if (random() % (steps / 20) != 0) continue;
    const auto rank = std::distance(now.model.begin(), now.model.lower_bound(key));
    if (now.tree.Rank(key) != static_cast<uint64_t>(rank)) return false;
    copies.push_back(now);
    if (!AreEqual(copies.front())) return false;
    if (copies.size() > 2) copies.pop_front();
  }
  return AreEqual(now);
}

}  // namespace

TEST(RowTree, FollowsTheModelThroughCopiesAndCompaction) {
  for (uint64_t seed = 1; seed <= 20; ++seed) CHECK(FollowsModel(seed, 20 * seed, 4'000));
  for (uint64_t seed = 21; seed <= 23; ++seed) CHECK(FollowsModel(seed, 20'000, 120'000));
}

TEST(RowTree, GivesMemoryBackInBoundedSteps) {
  RowTree tree;
  const auto key_of = [](int number) { return std::to_string(1'000'000 + number); };
  for (int at = 0; at < 50'000; ++at) Put(&tree, key_of(at), std::string(200, 'v'), 1);
  const size_t full_bytes = tree.memory_bytes();
  RowTree::MarkLeased(tree.Seek(key_of(10)));
  {
    const RowTree copy(tree);
    for (int at = 0; at < 50'000; ++at) {
      const std::string key = key_of(at);
      RowTree::Cursor cursor = tree.Seek(key);
      if (at % 10 != 0) tree.Erase(&cursor);
    }
    CHECK(!tree.Tidy(1));
    CHECK(tree.memory_bytes() >= full_bytes);
  }

  int steps = 0;
  while (tree.Tidy(1'000)) ++steps;

  CHECK(steps > 50);
  CHECK(tree.memory_bytes() < full_bytes / 6);
  CHECK_EQ(tree.count(), 5'000u);
  CHECK(tree.Seek(key_of(10)).row()->is_leased);
}

TEST(RowKeys, SortAsCodeUnitsAndLeaveAsUtf8) {
  const std::array<std::u16string, 6> ascending = {
      u"z", u"\u00e9", std::u16string(1, 0xd83d), u"\U0001f600", u"\ue000", u"\uffff"};
  std::string before;
  std::string utf8;
  for (const std::u16string& text : ascending) {
    std::string key;
    EncodeKey(text, &key);
    CHECK(before < key);
    CHECK(DecodeKey(key) == text);
    CHECK_EQ(CodeUnitCount(key), text.size());
    AppendUtf8(key, &utf8);
    before = key;
  }
  CHECK_EQ(utf8, "z\xc3\xa9\xef\xbf\xbd\xf0\x9f\x98\x80\xee\x80\x80\xef\xbf\xbf");
}

TEST(PlainCommands, MutatedBytesAreAppliedWholeOrNotAtAll) {
  std::mt19937_64 random(1);
  RowTree tree;
  int applied = 0;
  for (uint64_t version = 1; version <= 100'000; ++version) {
    const std::string whole = version % 3 == 0 ? "\x92\x02\xd9\x01k" : "\x93\x01\xa1k\xc4\x02vw";
    // Exactly as long as the payload, so that AddressSanitizer sees a read past its end.
    std::vector<char> payload(whole.begin(), whole.end() - (random() % 4 == 0 ? random() % 5 : 0));
    if (random() % 2 == 0) payload[random() % payload.size()] = static_cast<char>(random());
    std::vector<std::byte> changes(random() % 40);
    std::vector<std::byte> results(kPlainResultBytesMax);
    ChangeChunk chunk = {.buffer = changes};
    std::byte* end = results.data();
    const uint64_t count = tree.count();

    const PlainOutcome outcome =
        ApplyPlainCommand({payload.data(), payload.size()}, version << 30, &tree, &chunk, &end);

    applied += outcome == PlainOutcome::kApplied ? 1 : 0;
    CHECK_EQ(outcome == PlainOutcome::kApplied, end != results.data());
    CHECK(outcome == PlainOutcome::kApplied || (tree.count() == count && chunk.end == 0));
  }
  CHECK(applied > 20'000);
}

}  // namespace clustor::test
