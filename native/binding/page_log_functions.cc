#include "binding/page_log_functions.h"

#include <utility>

#include "binding/convert.h"
#include "binding/handles.h"
#include "binding/page_functions.h"
#include "pages/page_log.h"

namespace clustor {
namespace {

using Call = const Napi::CallbackInfo&;

Napi::Value Returned(Call info, const Status& status) {
  return status.ok() ? info.Env().Undefined() : Throw(info, status);
}

Napi::Value OpenLog(Call info) {
  std::shared_ptr<PageStore> store = ToPageStore(info[0]);
  if (store == nullptr) return ThrowUsage(info, "openLog takes a page store");
  return ToHandle(info.Env(), std::make_shared<PageLog>(std::move(store)));
}

template <void (PageLog::*method)()>
Napi::Value Plain(Call info, PageLog* log) {
  (log->*method)();
  return info.Env().Undefined();
}

template <Status (PageLog::*method)(ConstPage)>
Napi::Value WithPosition(Call info, PageLog* log) {
  const auto position = ToBytes(info[1]);
  if (!position || position->size() > kPositionBytesMax) {
    return ThrowUsage(info, "this takes a position");
  }
  return Returned(info, (log->*method)(*position));
}

Napi::Value UndoCall(Call info, PageLog* log) {
  return Napi::Boolean::New(info.Env(), log->UndoCall());
}

Napi::Value Cut(Call info, PageLog* log) {
  const bool is_whole = info[1].ToBoolean();
  if (IsCallAborted(info.Env())) return info.Env().Undefined();
  return Napi::Boolean::New(info.Env(), log->Cut(is_whole));
}

Napi::Value Encode(Call info, PageLog* log) {
  const auto into = ToBytes(info[1]);
  if (!into || into->empty()) return ThrowUsage(info, "encodeLayer takes room for a piece");
  const StatusOr<PageLog::Piece> piece = log->Encode(*into);
  if (!piece.ok()) return Throw(info, piece.status());
  const size_t result = 2 * piece->byte_count + (piece->is_last ? 1 : 0);
  return Napi::Number::New(info.Env(), static_cast<double>(result));
}

Napi::Value Stage(Call info, PageLog* log) {
  const auto piece = ToBytes(info[1]);
  if (!piece) return ThrowUsage(info, "stage takes a piece of changes");
  const bool is_first = info[2].ToBoolean();
  if (IsCallAborted(info.Env())) return info.Env().Undefined();
  return Returned(info, log->Stage(*piece, is_first));
}

Napi::Value Adopt(Call info, PageLog* log) { return Returned(info, log->Adopt()); }

Napi::Value NewestChecksum(Call info, PageLog* log) {
  const std::optional<uint64_t> checksum = log->NewestChecksum();
  if (!checksum) return info.Env().Null();
  return Napi::BigInt::New(info.Env(), *checksum);
}

Napi::Value CallBytes(Call info, PageLog* log) {
  return Napi::Number::New(info.Env(), static_cast<double>(log->CallBytes()));
}

Napi::Value UnstagedBytesMax(Call info, PageLog* log) {
  return Napi::Number::New(info.Env(), static_cast<double>(log->UnstagedBytesMax()));
}

Napi::Value MeasureCall(Call info, PageLog* log) {
  const auto first = ToPosition(info[1]);
  if (!first || *first > UINT32_MAX) return ThrowUsage(info, "measureCall takes a page number");
  const StatusOr<PageLog::CallSize> size = log->MeasureCall(static_cast<uint32_t>(*first));
  if (!size.ok()) return Throw(info, size.status());
  const Napi::Object object = Napi::Object::New(info.Env());
  object.Set("pageBytes", static_cast<double>(size->page_bytes));
  object.Set("logBytes", static_cast<double>(size->log_bytes));
  object.Set("unstoredBytes", static_cast<double>(size->unstored_bytes));
  object.Set("addedBytes", static_cast<double>(size->added_bytes));
  object.Set("nextPage", size->next_page);
  return object;
}

template <Napi::Value (*method)(Call, PageLog*)>
Napi::Value OfLog(Call info) {
  const auto log = FromHandle<PageLog>(info[0]);
  return log == nullptr ? ThrowUsage(info, "this takes a page log") : method(info, log.get());
}

}  // namespace

void AddPageLogFunctions(Napi::Env env, Napi::Object functions) {
  const std::pair<const char*, Napi::Value (*)(Call)> table[] = {
      {"openLog", OpenLog},
      {"keepCall", OfLog<Plain<&PageLog::KeepCall>>},
      {"undoCall", OfLog<UndoCall>},
      {"callBytes", OfLog<CallBytes>},
      {"measureCall", OfLog<MeasureCall>},
      {"unstagedBytesMax", OfLog<UnstagedBytesMax>},
      {"cutLayer", OfLog<Cut>},
      {"dropLayers", OfLog<Plain<&PageLog::Drop>>},
      {"encodeLayer", OfLog<Encode>},
      {"promoteLayer", OfLog<WithPosition<&PageLog::Promote>>},
      {"stage", OfLog<Stage>},
      {"publishStaged", OfLog<WithPosition<&PageLog::Publish>>},
      {"adoptStaged", OfLog<Adopt>},
      {"discardStaged", OfLog<Plain<&PageLog::DiscardStaged>>},
      {"movePosition", OfLog<WithPosition<&PageLog::Move>>},
      {"newestChecksum", OfLog<NewestChecksum>},
  };
  for (const auto& [name, call] : table) functions.Set(name, Napi::Function::New(env, call, name));
}

}  // namespace clustor
