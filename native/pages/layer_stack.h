// LayerStack: what a writer has committed ahead of the Raft log. Only views that are ahead see it.
//
//   call     the commits of the running call, which may still be undone
//   open     those of the calls since the last cut
//   layers   one for each write that is on its way through the log, oldest first
//
// The mutex of its store guards it.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "pages/page_image.h"

namespace clustor {

struct Extent {
  // 0 for an empty database.
  uint32_t page_bytes = 0;
  uint32_t page_count = 0;
};

// Pages that have changed, and the size of the database afterwards.
struct Layer {
  Extent extent;
  PageImages pages;
  // Its changes are logged against zeros, so that they fit any replica.
  bool is_whole = false;
  // Of the database afterwards. Known once its changes have been encoded or decoded.
  std::optional<uint64_t> checksum = std::nullopt;
  bool is_encoded = false;
  // The checksum of the pages that its changes were encoded against.
  uint64_t base_checksum = 0;
  // By page number, the difference (page_diff.h) from the page's previous version, if it is small.
  // The store can then keep a committed page as that difference (page_patch.h), to save memory.
  std::unordered_map<uint32_t, std::vector<std::byte>> small_steps = {};

  // Call it with the steps that lead to `image` from the previous version of its page.
  void NoteSteps(uint32_t number, const PageImage& image, ConstPage steps);
};

class LayerStack {
 public:
  // Changes whenever a view that is ahead would read other pages.
  uint64_t version() const { return version_; }
  // Whether all commits are in layers.
  bool is_cut() const { return !call_ && !open_; }
  const std::deque<std::shared_ptr<Layer>>& layers() const { return layers_; }
  // Null if the running call has committed nothing.
  const Layer* call() const { return call_ ? &*call_ : nullptr; }

  // These return nothing if the store has the answer.
  std::optional<Extent> NewestExtent() const;
  PageImage::Pointer Find(uint32_t number) const;
  std::optional<Extent> ExtentBelowCall() const;
  PageImage::Pointer FindBelowCall(uint32_t number) const;
  // Looks only at the oldest `count` layers.
  PageImage::Pointer FindInLayers(size_t count, uint32_t number) const;

  // Afterwards `commit` holds the replaced versions.
  void AddCommit(Layer* commit);
  void KeepCall();
  // Returns whether the call had committed anything.
  bool UndoCall();
  // Makes a layer of the calls that were kept. False if they have committed nothing.
  bool Cut(bool is_whole);
  void Push(Layer layer);
  void PopOldest() { layers_.pop_front(); }
  // Also marks a change of the store itself.
  void Clear();

 private:
  std::optional<Layer> call_;
  std::optional<Layer> open_;
  std::deque<std::shared_ptr<Layer>> layers_;
  uint64_t version_ = 0;
};

}  // namespace clustor
