#include "wal/read/prove.h"

#include <algorithm>
#include <functional>
#include <string>
#include <utility>

#include "wal/format/frame_reader.h"
#include "wal/read/step_reader.h"

namespace clustor {

namespace {

using FrameVisitor = std::function<void(const FrameView&)>;

// Visits the entries of a step in order; all of them must be there.
Status VisitStep(StepReader* blocks, const ReadStep& step, const FrameVisitor& visit) {
  BlockView block;
  RETURN_IF_ERROR(blocks->Read(step, &block));
  FrameReader reader(block.frames);
  uint64_t next = step.first_index;
  while (!reader.AtEnd() && next <= step.last_index) {
    FrameView frame;
    const char* why = reader.Next(&frame);
    if (why != nullptr) return blocks->Corrupt(step, why);
    if (frame.is_state() || frame.index() < step.first_index) continue;
    if (frame.index() != next++) return blocks->Corrupt(step, "an entry is missing");
    visit(frame);
  }
  if (next <= step.last_index) return blocks->Corrupt(step, "an entry is missing");
  return Status::Ok();
}

Status VisitSegment(Env* env, const LogPaths& paths, const KeyHolder* keys, const SegmentPlan& plan,
                    const FrameVisitor& visit) {
  StepReader blocks(env, paths, keys);
  for (const ReadStep& step : plan.steps) RETURN_IF_ERROR(VisitStep(&blocks, step, visit));
  return Status::Ok();
}

// Limits a plan to the first entries of its segment: the tree as it was when it had so many leaves.
StatusOr<SegmentPlan> LimitToLeaves(StatusOr<SegmentPlan> plan,
                                    std::optional<uint64_t> leaf_count) {
  if (!plan.ok() || !leaf_count) return plan;
  const uint64_t live_count = plan->last_index + 1 - plan->first_index;
  if (*leaf_count > live_count) {
    return Status(StatusCode::kIndexOutOfRange,
                  "count is " + std::to_string(*leaf_count) + ", but segment " +
                      std::to_string(plan->segment_seq) + " has " + std::to_string(live_count) +
                      " durable entries");
  }
  const uint64_t last_index = plan->first_index + *leaf_count - 1;
  plan->last_index = last_index;
  std::erase_if(plan->steps, [&](const ReadStep& step) { return step.first_index > last_index; });
  for (ReadStep& step : plan->steps) step.last_index = std::min(step.last_index, last_index);
  return plan;
}

}  // namespace

StatusOr<EntryProof> ProveEntry(Env* env, const LogPaths& paths, const Catalog& catalog,
                                const KeyHolder* keys, uint64_t index,
                                std::optional<uint64_t> leaf_count) {
  StatusOr<MerkleHasher> hasher = MerkleHasher::Create();
  if (!hasher.ok()) return hasher.status();
  const StatusOr<SegmentPlan> plan = LimitToLeaves(catalog.PlanSegmentOf(index), leaf_count);
  if (!plan.ok()) return plan.status();
  const uint64_t count = plan->last_index - plan->first_index + 1;
  if (index > plan->last_index) {
    return Status(StatusCode::kIndexOutOfRange,
                  "entry " + std::to_string(index) + " is not among the first " +
                      std::to_string(count) + " entries of segment " +
                      std::to_string(plan->segment_seq) + "; use the count of a later root");
  }
  EntryProof proof;
  proof.index = index;
  MerkleRootBuilder root(&*hasher);
  MerklePathBuilder path(&*hasher, index - plan->first_index, count);
  const Status visited = VisitSegment(env, paths, keys, *plan, [&](const FrameView& frame) {
    const MerkleHash leaf = hasher->Leaf(frame.bytes);
    root.Add(leaf);
    path.Add(leaf);
    if (frame.index() != index) return;
    proof.leaf = leaf;
    proof.frame = MerkleLeafInput(frame.bytes);
  });
  if (!visited.ok()) RETURN_IF_ERROR(catalog.CheckRetained(plan->segment_seq));
  RETURN_IF_ERROR(visited);
  proof.of = {plan->segment_seq, plan->first_index, count, root.Root()};
  proof.path = path.Path();
  RETURN_IF_ERROR(hasher->status());
  return proof;
}

StatusOr<SegmentRoot> RootOfSegment(Env* env, const LogPaths& paths, const Catalog& catalog,
                                    const KeyHolder* keys, uint64_t segment_seq,
                                    std::optional<uint64_t> leaf_count) {
  StatusOr<MerkleHasher> hasher = MerkleHasher::Create();
  if (!hasher.ok()) return hasher.status();
  const StatusOr<SegmentPlan> plan = LimitToLeaves(catalog.PlanSegment(segment_seq), leaf_count);
  if (!plan.ok()) return plan.status();
  MerkleRootBuilder root(&*hasher);
  const Status visited = VisitSegment(env, paths, keys, *plan, [&](const FrameView& frame) {
    root.Add(hasher->Leaf(frame.bytes));
  });
  if (!visited.ok()) RETURN_IF_ERROR(catalog.CheckRetained(segment_seq));
  RETURN_IF_ERROR(visited);
  const SegmentRoot result = {segment_seq, plan->first_index, root.count(), root.Root()};
  RETURN_IF_ERROR(hasher->status());
  return result;
}

}  // namespace clustor
