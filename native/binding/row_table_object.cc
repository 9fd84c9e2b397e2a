#include "binding/row_table_object.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <optional>
#include <span>
#include <string_view>

#include "base/coding.h"
#include "binding/convert.h"
#include "binding/js_error.h"
#include "rows/key_text.h"
#include "rows/plain_commands.h"
#include "rows/row_pages.h"

namespace clustor {
namespace {

constexpr napi_type_tag kTypeTag = {0x8f3c5a1e6d7b4209, 0xb4e17c92a05d38f6};
constexpr size_t kVersionBytes = sizeof(double);
constexpr int64_t kReportedStepBytes = 1024 * 1024;

// The elements of the `progress` array of applyPlain.
enum Progress { kPosition, kEnd, kChunkEnd, kChunkBytes, kChunkVersion, kProgressCount };

Napi::Value Refuse(const Napi::CallbackInfo& info, const char* usage) {
  ThrowStatus(info.Env(), Status(StatusCode::kInvalidArgument, usage));
  return info.Env().Undefined();
}

std::string_view AsText(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

size_t ToSize(uint64_t value) { return static_cast<size_t>(std::min<uint64_t>(value, SIZE_MAX)); }

// A whole number from 0 to `max`, or nothing.
std::optional<uint64_t> Within(double value, uint64_t max) {
  if (!(value >= 0 && value <= static_cast<double>(max))) return std::nullopt;
  const auto whole = static_cast<uint64_t>(value);
  if (static_cast<double>(whole) != value) return std::nullopt;
  return whole;
}

// The checked arguments of applyPlain.
struct PlainBatch {
  std::span<const std::byte> bytes;
  std::span<const uint32_t> ranges;
  std::span<const double> indexes;
  std::span<std::byte> results;
  std::span<double> result_ends;
  std::span<double> progress;
  ChangeChunk chunk;
  size_t position;
  size_t end;
};

std::optional<PlainBatch> ToPlainBatch(const Napi::CallbackInfo& info) {
  const auto bytes = ToBytes(info[0]);
  const auto ranges = ToUint32s(info[1]);
  const auto indexes = ToDoubles(info[2]);
  const auto results = ToBytes(info[3]);
  const auto result_ends = ToDoubles(info[4]);
  const auto chunk = ToBytes(info[5]);
  const auto progress = ToDoubles(info[6]);
  if (!bytes || !ranges || !indexes || !results || !result_ends || !chunk) return std::nullopt;
  if (!progress || progress->size() != kProgressCount) return std::nullopt;
  const auto end = Within((*progress)[kEnd], indexes->size());
  if (!end || ranges->size() < 2 * *end || result_ends->size() <= *end) return std::nullopt;
  const auto position = Within((*progress)[kPosition], *end);
  const auto chunk_end = Within((*progress)[kChunkEnd], chunk->size());
  const auto chunk_bytes = Within((*progress)[kChunkBytes], UINT32_MAX);
  const auto chunk_version = Within((*progress)[kChunkVersion], kPositionMax);
  if (!position || !chunk_end || !chunk_bytes || !chunk_version) return std::nullopt;
  const ChangeChunk changes = {*chunk, ToSize(*chunk_end), ToSize(*chunk_bytes), *chunk_version};
  return PlainBatch{*bytes,    *ranges, *indexes,          *results,    *result_ends,
                    *progress, changes, ToSize(*position), ToSize(*end)};
}

// Applies the command at batch->position. Returns nothing if an argument is out of range.
std::optional<PlainOutcome> ApplyNext(PlainBatch* batch, RowTree* tree) {
  const size_t at = batch->position;
  const uint32_t start = batch->ranges[2 * at];
  const uint32_t end = batch->ranges[2 * at + 1];
  const auto index = Within(batch->indexes[at], kPositionMax);
  const auto offset = Within(batch->result_ends[at], batch->results.size());
  if (start > end || end > batch->bytes.size() || !index || !offset) return std::nullopt;
  if (batch->results.size() - *offset < kPlainResultBytesMax) return std::nullopt;
  std::byte* result = batch->results.data() + *offset;
  const std::string_view payload = AsText(batch->bytes.subspan(start, end - start));
  const PlainOutcome outcome = ApplyPlainCommand(payload, *index, tree, &batch->chunk, &result);
  if (outcome != PlainOutcome::kApplied) return outcome;
  batch->result_ends[++batch->position] = static_cast<double>(result - batch->results.data());
  return outcome;
}

}  // namespace

Napi::Function RowTableObject::Class(Napi::Env env) {
  return DefineClass(env, "RowTable",
                     {
                         InstanceMethod("count", &RowTableObject::RowCount),
                         InstanceMethod("contentBytes", &RowTableObject::ContentBytes),
                         InstanceMethod("get", &RowTableObject::Get),
                         InstanceMethod("put", &RowTableObject::Put),
                         InstanceMethod("remove", &RowTableObject::Remove),
                         InstanceMethod("markLeased", &RowTableObject::MarkLeased),
                         InstanceMethod("rank", &RowTableObject::Rank),
                         InstanceMethod("page", &RowTableObject::Page),
                         InstanceMethod("applyPlain", &RowTableObject::ApplyPlain),
                         InstanceMethod("tidy", &RowTableObject::Tidy),
                         InstanceMethod("clear", &RowTableObject::Clear),
                     });
}

RowTableObject::RowTableObject(const Napi::CallbackInfo& info)
    : Napi::ObjectWrap<RowTableObject>(info), tree_(std::make_unique<RowTree>()) {
  if (napi_type_tag_object(info.Env(), info.This(), &kTypeTag) != napi_ok) return;
  if (info[0].IsUndefined()) return;
  bool is_table = false;
  if (info[0].IsObject()) napi_check_object_type_tag(info.Env(), info[0], &kTypeTag, &is_table);
  const RowTableObject* original = is_table ? Unwrap(info[0].As<Napi::Object>()) : nullptr;
  if (original == nullptr) {
    Refuse(info, "new RowTable(original?)");
    return;
  }
  tree_ = std::make_unique<RowTree>(*original->tree_);
}

RowTableObject::~RowTableObject() { ReportMemory(0); }

Napi::Value RowTableObject::RowCount(const Napi::CallbackInfo& info) {
  return Napi::Number::New(info.Env(), static_cast<double>(tree_->count()));
}

Napi::Value RowTableObject::ContentBytes(const Napi::CallbackInfo& info) {
  return Napi::Number::New(info.Env(), static_cast<double>(tree_->content_bytes()));
}

Napi::Value RowTableObject::Get(const Napi::CallbackInfo& info) {
  const auto target = ToBytes(info[1]);
  if (!ReadKey(info[0]) || !target || target->size() < kVersionBytes) {
    return Refuse(info, "get(key, target)");
  }
  const Row* row = tree_->Seek(key_).row();
  if (row == nullptr) return Napi::Number::New(info.Env(), -1);
  StoreLittle(target->data(), static_cast<double>(row->version));
  if (row->value_bytes <= target->size() - kVersionBytes) {
    std::memcpy(target->data() + kVersionBytes, row->value().data(), row->value_bytes);
  }
  return Napi::Number::New(info.Env(), row->value_bytes);
}

Napi::Value RowTableObject::Put(const Napi::CallbackInfo& info) {
  const auto value = ToBytes(info[1]);
  const auto version = ToPosition(info[2]);
  const bool is_key = ReadKey(info[0]) && key_.size() <= kRowKeyBytesMax;
  if (!is_key || !value || value->size() > kRowValueBytesMax || !version) {
    return Refuse(info, "put(key, value, version)");
  }
  RowTree::Cursor at = tree_->Seek(key_);
  tree_->Put(&at, AsText(*value), *version);
  return info.Env().Undefined();
}

Napi::Value RowTableObject::Remove(const Napi::CallbackInfo& info) {
  if (!ReadKey(info[0])) return Refuse(info, "remove(key)");
  RowTree::Cursor at = tree_->Seek(key_);
  if (at.row() != nullptr) tree_->Erase(&at);
  return info.Env().Undefined();
}

Napi::Value RowTableObject::MarkLeased(const Napi::CallbackInfo& info) {
  if (!ReadKey(info[0])) return Refuse(info, "markLeased(key)");
  const RowTree::Cursor at = tree_->Seek(key_);
  if (at.row() != nullptr) RowTree::MarkLeased(at);
  return info.Env().Undefined();
}

Napi::Value RowTableObject::Rank(const Napi::CallbackInfo& info) {
  if (!ReadKey(info[0])) return Refuse(info, "rank(key)");
  return Napi::Number::New(info.Env(), static_cast<double>(tree_->Rank(key_)));
}

Napi::Value RowTableObject::Page(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  const auto rows_max = ToPosition(info[2]);
  const auto bytes_max = ToPosition(info[3]);
  std::optional<std::string> end;
  if (ReadKey(info[1])) end = key_;
  if ((!end && !info[1].IsNull()) || !ReadKey(info[0]) || !rows_max || !bytes_max) {
    return Refuse(info, "page(start, end, rowsMax, bytesMax)");
  }
  const RowPage page = EncodeRowPage(*tree_, {key_, end, ToSize(*rows_max), ToSize(*bytes_max)});
  Napi::Object result = Napi::Object::New(env);
  result.Set("bytes", FromBytes(env, std::as_bytes(std::span(page.bytes))));
  result.Set("next", page.next ? Napi::String::New(env, DecodeKey(*page.next)) : env.Null());
  return result;
}

Napi::Value RowTableObject::ApplyPlain(const Napi::CallbackInfo& info) {
  const char* usage = "applyPlain(bytes, ranges, indexes, results, resultEnds, chunk, progress)";
  std::optional<PlainBatch> batch = ToPlainBatch(info);
  if (!batch) return Refuse(info, usage);
  std::optional<PlainOutcome> outcome = PlainOutcome::kApplied;
  while (outcome == PlainOutcome::kApplied && batch->position < batch->end) {
    outcome = ApplyNext(&*batch, tree_.get());
  }
  batch->progress[kPosition] = static_cast<double>(batch->position);
  batch->progress[kChunkEnd] = static_cast<double>(batch->chunk.end);
  batch->progress[kChunkBytes] = static_cast<double>(batch->chunk.counted_bytes);
  batch->progress[kChunkVersion] = static_cast<double>(batch->chunk.last_version);
  if (!outcome) return Refuse(info, usage);
  return Napi::Boolean::New(info.Env(), outcome == PlainOutcome::kChunkFull);
}

Napi::Value RowTableObject::Tidy(const Napi::CallbackInfo& info) {
  const auto row_budget = ToPosition(info[0]);
  if (!row_budget) return Refuse(info, "tidy(rowBudget)");
  const bool has_more = tree_->Tidy(*row_budget);
  const auto bytes = static_cast<int64_t>(tree_->memory_bytes());
  if (std::llabs(bytes - reported_bytes_) >= kReportedStepBytes) ReportMemory(bytes);
  return Napi::Boolean::New(info.Env(), has_more);
}

Napi::Value RowTableObject::Clear(const Napi::CallbackInfo& info) {
  tree_ = std::make_unique<RowTree>();
  ReportMemory(0);
  return info.Env().Undefined();
}

bool RowTableObject::ReadKey(const Napi::Value& value) {
  char16_t text[256];
  size_t length = 0;
  if (napi_get_value_string_utf16(value.Env(), value, text, std::size(text), &length) != napi_ok) {
    return false;
  }
  // One element is for the terminator, so a string that fills the others may have been cut.
  if (length + 1 < std::size(text)) {
    EncodeKey({text, length}, &key_);
  } else {
    EncodeKey(value.As<Napi::String>().Utf16Value(), &key_);
  }
  return true;
}

void RowTableObject::ReportMemory(int64_t bytes) {
  const int64_t change = bytes - reported_bytes_;
  reported_bytes_ = bytes;
  int64_t total = 0;
  if (change != 0) napi_adjust_external_memory(Env(), change, &total);
}

}  // namespace clustor
