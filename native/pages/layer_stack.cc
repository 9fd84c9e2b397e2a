#include "pages/layer_stack.h"

#include <utility>

namespace clustor {
namespace {

// Afterwards `upper` holds the replaced versions.
void MergeInto(std::optional<Layer>* lower, Layer* upper) {
  if (!*lower) {
    *lower = std::move(*upper);
    return;
  }
  PageImages& pages = (*lower)->pages;
  for (auto& [number, image] : upper->pages) pages[number].swap(image);
  const uint32_t count = upper->extent.page_count;
  if (count < (*lower)->extent.page_count) {
    std::erase_if(pages, [count](const auto& page) { return page.first >= count; });
  }
  (*lower)->extent = upper->extent;
}

PageImage::Pointer FindIn(const Layer& layer, uint32_t number) {
  const auto found = layer.pages.find(number);
  return found == layer.pages.end() ? nullptr : found->second;
}

}  // namespace

// Only pages in memory keep their steps, which bounds the steps of a large write.
void Layer::NoteSteps(uint32_t number, const PageImage& image, ConstPage steps) {
  if (!image.is_in_memory() || steps.size() > PagePatch::BytesMax(extent.page_bytes)) return;
  small_steps[number].assign(steps.begin(), steps.end());
}

std::optional<Extent> LayerStack::NewestExtent() const {
  return call_ ? call_->extent : ExtentBelowCall();
}

std::optional<Extent> LayerStack::ExtentBelowCall() const {
  if (open_) return open_->extent;
  if (layers_.empty()) return std::nullopt;
  return layers_.back()->extent;
}

PageImage::Pointer LayerStack::Find(uint32_t number) const {
  PageImage::Pointer image = call_ ? FindIn(*call_, number) : nullptr;
  return image != nullptr ? image : FindBelowCall(number);
}

PageImage::Pointer LayerStack::FindBelowCall(uint32_t number) const {
  PageImage::Pointer image = open_ ? FindIn(*open_, number) : nullptr;
  return image != nullptr ? image : FindInLayers(layers_.size(), number);
}

PageImage::Pointer LayerStack::FindInLayers(size_t count, uint32_t number) const {
  while (count > 0) {
    if (PageImage::Pointer image = FindIn(*layers_[--count], number)) return image;
  }
  return nullptr;
}

void LayerStack::AddCommit(Layer* commit) {
  MergeInto(&call_, commit);
  ++version_;
}

void LayerStack::KeepCall() {
  if (call_) MergeInto(&open_, &*call_);
  call_.reset();
}

bool LayerStack::UndoCall() {
  if (!call_) return false;
  call_.reset();
  ++version_;
  return true;
}

bool LayerStack::Cut(bool is_whole) {
  if (!open_) return false;
  open_->is_whole = is_whole;
  layers_.push_back(std::make_shared<Layer>(std::move(*open_)));
  open_.reset();
  return true;
}

void LayerStack::Push(Layer layer) {
  layers_.push_back(std::make_shared<Layer>(std::move(layer)));
  ++version_;
}

void LayerStack::Clear() {
  call_.reset();
  open_.reset();
  layers_.clear();
  ++version_;
}

}  // namespace clustor
