#include "binding/page_functions.h"

#include <string>
#include <utility>
#include <vector>

#include "base/coding.h"
#include "binding/async_task.h"
#include "binding/convert.h"
#include "binding/handles.h"
#include "binding/key_ring_value.h"
#include "binding/page_log_functions.h"
#include "pages/page_file_writer.h"
#include "pages/page_log.h"

namespace clustor {
namespace {

using Call = const Napi::CallbackInfo&;
using Bytes = std::vector<std::byte>;

constexpr uint64_t kReadBytesMax = 64 * 1024 * 1024;
// No reader can begin while a checkpoint waits for those that are reading.
constexpr uint32_t kReaderWaitMs = 250;

// A driver that is torn down with its worker thread may never close its connections. The file and
// its lock are released all the same.
struct StoreOwner {
  explicit StoreOwner(std::shared_ptr<PageStore> opened) : store(std::move(opened)) {}
  ~StoreOwner() { store->Close(); }

  const std::shared_ptr<PageStore> store;
};

// The view is null once it is released. A read that is running keeps it until its end.
struct ViewOwner {
  std::shared_ptr<PageStore::View> view;
};

// Reads of one view may run at the same time.
StatusOr<Bytes> ReadBytes(PageStore::View* view, uint64_t offset, uint64_t count) {
  Bytes bytes(count);
  const StatusOr<size_t> present = view->ReadAt(offset, bytes);
  RETURN_IF_ERROR(present.status());
  bytes.resize(*present);
  return bytes;
}

// Every asynchronous result but bytes is a number, which keeps the binary small.
Napi::Value RunForNumber(Call info, const char* what, AsyncTask<uint32_t>::Work work) {
  return AsyncTask<uint32_t>::Run(info.Env(), what, std::move(work), [](Napi::Env env, uint32_t n) {
    return Napi::Number::New(env, n);
  });
}

StatusOr<uint32_t> AsNumber(const Status& status) {
  RETURN_IF_ERROR(status);
  return 0;
}

Napi::Value NewHost(Call info) {
  const auto bytes = ToPosition(info[0]);
  const auto patch_bytes = info[1].IsUndefined() ? bytes : ToPosition(info[1]);
  if (!bytes || !patch_bytes) return ThrowUsage(info, "newHost takes one or two byte counts");
  return ToHandle(info.Env(), std::make_shared<PageHost>(*bytes, *patch_bytes));
}

Napi::Value SetKeys(Call info) {
  const auto host = FromHandle<PageHost>(info[0]);
  const StatusOr<std::shared_ptr<const KeyRing>> keys = ToKeyRing(info[1]);
  if (!host || !keys.ok()) return ThrowUsage(info, "setKeys takes a host and keys");
  host->keys.Set(*keys);
  return info.Env().Undefined();
}

Napi::Value Inspect(Call info) {
  if (!info[0].IsString()) return ThrowUsage(info, "inspect takes a path");
  const StatusOr<PageFormat> format = InspectDatabase(PosixEnv(), info[0].As<Napi::String>());
  if (!format.ok()) return Throw(info, format.status());
  return Napi::Number::New(info.Env(), static_cast<int>(*format));
}

Napi::Value FreeBytes(Call info) {
  if (!info[0].IsString()) return ThrowUsage(info, "freeBytes takes a directory");
  const StatusOr<uint64_t> bytes = PosixEnv()->FreeBytes(info[0].As<Napi::String>());
  if (!bytes.ok()) return Throw(info, bytes.status());
  return Napi::Number::New(info.Env(), static_cast<double>(*bytes));
}

Napi::Value SyncFileSystem(Call info) {
  if (!info[0].IsString()) return ThrowUsage(info, "syncFileSystem takes a directory");
  const std::string directory = info[0].As<Napi::String>();
  return RunForNumber(info, "clustor:syncFileSystem",
                      [=] { return AsNumber(PosixEnv()->SyncFileSystem(directory)); });
}

Napi::Value Open(Call info) {
  const auto host = FromHandle<PageHost>(info[0]);
  if (!host || !info[1].IsString() || !info[2].IsString()) {
    return ThrowUsage(info, "open takes a host, a path and a mode");
  }
  const std::string mode = info[2].As<Napi::String>();
  const bool is_secret = mode == "encrypted" || mode == "scratch";
  const StatusOr<std::shared_ptr<PageStore>> store =
      PageStore::Open({.env = PosixEnv(),
                       .path = info[1].As<Napi::String>(),
                       .host = host,
                       .secrecy = is_secret ? Secrecy::kEncrypted : Secrecy::kReadable,
                       .is_probe = mode == "probe" || mode == "scratch",
                       .is_salvage = mode == "salvage"});
  if (!store.ok()) return Throw(info, store.status());
  return ToHandle(info.Env(), std::make_shared<StoreOwner>(*store));
}

Napi::Value GetStatus(Call info, const std::shared_ptr<PageStore>& store) {
  const PageStoreStatus status = store->status();
  const Napi::Object object = Napi::Object::New(info.Env());
  object.Set("changedBytes", static_cast<double>(status.changed_bytes));
  object.Set("temporaryBytes", static_cast<double>(store->TemporaryBytes()));
  object.Set("oldestEpoch", status.oldest_epoch);
  object.Set("pageBytes", status.extent.page_bytes);
  object.Set("pageCount", status.extent.page_count);
  object.Set("position", FromBytes(info.Env(), status.position.bytes));
  object.Set("checksum", Napi::BigInt::New(info.Env(), status.position.checksum));
  if (!status.damage.ok()) object.Set("damage", status.damage.message());
  if (!status.lost_pages.empty()) {
    object.Set("lostPages", FromBytes(info.Env(), std::as_bytes(std::span(status.lost_pages))));
  }
  return object;
}

Napi::Value UnstoredBytes(Call info, const std::shared_ptr<PageStore>& store) {
  return Napi::Number::New(info.Env(), static_cast<double>(store->UnstoredBytes()));
}

Napi::Value TakeSlowReadCount(Call info, const std::shared_ptr<PageStore>& store) {
  return Napi::Number::New(info.Env(), store->TakeSlowReadCount());
}

Napi::Value BeginCheckpoint(Call info, const std::shared_ptr<PageStore>& store) {
  return Napi::Boolean::New(info.Env(), store->BeginCheckpoint());
}

StatusOr<uint32_t> Continue(PageStore* store, uint64_t bytes_max, uint32_t reader_wait_ms) {
  const StatusOr<PageStore::Progress> progress =
      store->AdvanceCheckpoint(bytes_max, reader_wait_ms);
  RETURN_IF_ERROR(progress.status());
  return static_cast<uint32_t>(*progress);
}

Napi::Value ContinueCheckpoint(Call info, const std::shared_ptr<PageStore>& store) {
  const auto bytes = ToPosition(info[1]);
  if (!bytes || *bytes == 0) return ThrowUsage(info, "continueCheckpoint takes a byte count");
  return RunForNumber(info, "clustor:checkpoint",
                      [=] { return Continue(store.get(), *bytes, kReaderWaitMs); });
}

Napi::Value ContinueCheckpointSync(Call info, const std::shared_ptr<PageStore>& store) {
  const auto bytes = ToPosition(info[1]);
  if (!bytes || *bytes == 0) return ThrowUsage(info, "continueCheckpointSync takes a byte count");
  const StatusOr<uint32_t> progress = Continue(store.get(), *bytes, 0);
  return progress.ok() ? Napi::Number::New(info.Env(), *progress) : Throw(info, progress.status());
}

Napi::Value Scan(Call info, const std::shared_ptr<PageStore>& store) {
  const auto first = ToPosition(info[1]);
  const auto bytes = ToPosition(info[2]);
  const auto mode = ToPosition(info[3]);
  const auto mode_max = static_cast<uint64_t>(PageStore::ScanMode::kReencrypt);
  if (!first || *first > UINT32_MAX || !bytes || !mode || *mode > mode_max) {
    return ThrowUsage(info, "scan takes a page, a byte count and a mode");
  }
  return RunForNumber(info, "clustor:scan", [=] {
    return store->Scan(static_cast<uint32_t>(*first), *bytes,
                       static_cast<PageStore::ScanMode>(*mode));
  });
}

Napi::Value NoteDamage(Call info, const std::shared_ptr<PageStore>& store) {
  if (!info[1].IsString()) return ThrowUsage(info, "noteDamage takes a reason");
  store->NoteDamage(info[1].As<Napi::String>());
  return info.Env().Undefined();
}

Napi::Value Close(Call info, const std::shared_ptr<PageStore>& store) {
  store->Close();
  return info.Env().Undefined();
}

Napi::Value OpenView(Call info, const std::shared_ptr<PageStore>& store) {
  const auto owner = std::make_shared<ViewOwner>();
  using Kind = PageStore::View::Kind;
  const Kind kind = info[1].ToBoolean() ? Kind::kCommitted : Kind::kCopy;
  owner->view = std::make_shared<PageStore::View>(store, kind);
  return ToHandle(info.Env(), owner);
}

template <Napi::Value (*method)(Call, const std::shared_ptr<PageStore>&)>
Napi::Value OfStore(Call info) {
  const std::shared_ptr<PageStore> store = ToPageStore(info[0]);
  return store == nullptr ? ThrowUsage(info, "this takes a page store") : method(info, store);
}

Napi::Value ReadView(Call info) {
  const auto owner = FromHandle<ViewOwner>(info[0]);
  const auto offset = ToPosition(info[1]);
  const auto count = ToPosition(info[2]);
  if (!owner || !owner->view || !offset || !count || *count > kReadBytesMax) {
    return ThrowUsage(info, "readView takes an open view, an offset and a byte count");
  }
  return AsyncTask<Bytes>::Run(
      info.Env(), "clustor:readView",
      [=, view = owner->view]() mutable {
        return ReadBytes(std::exchange(view, nullptr).get(), *offset, *count);
      },
      [](Napi::Env env, Bytes& bytes) { return FromBytes(env, bytes); });
}

Napi::Value HashView(Call info) {
  const auto owner = FromHandle<ViewOwner>(info[0]);
  const auto first = ToPosition(info[1]);
  const auto count = ToPosition(info[2]);
  if (!owner || !owner->view || !first || !count || (*first | *count) > UINT32_MAX) {
    return ThrowUsage(info, "hashView takes an open view, a page and a count");
  }
  return AsyncTask<Bytes>::Run(
      info.Env(), "clustor:hashView",
      [=, view = owner->view]() mutable -> StatusOr<Bytes> {
        const StatusOr<uint64_t> sum =
            SumOfPageHashes(std::exchange(view, nullptr).get(), static_cast<uint32_t>(*first),
                            static_cast<uint32_t>(*count));
        RETURN_IF_ERROR(sum.status());
        Bytes bytes(sizeof(uint64_t));
        Store64(bytes.data(), *sum);
        return bytes;
      },
      [](Napi::Env env, Bytes& bytes) { return FromBytes(env, bytes); });
}

Napi::Value CloseView(Call info) {
  if (const auto owner = FromHandle<ViewOwner>(info[0])) owner->view = nullptr;
  return info.Env().Undefined();
}

// The writer is null once it is closed.
struct WriterOwner {
  std::shared_ptr<PageFileWriter> writer;
};

Napi::Value OpenWriter(Call info) {
  const auto host = FromHandle<PageHost>(info[0]);
  if (!host || !info[1].IsString()) return ThrowUsage(info, "openWriter takes a host and a path");
  const bool encrypts = info[2].StrictEquals(Napi::String::New(info.Env(), "encrypted"));
  const auto keys = encrypts ? std::shared_ptr<const KeyHolder>(host, &host->keys) : nullptr;
  const StatusOr<std::shared_ptr<PageFileWriter>> writer =
      PageFileWriter::Open(PosixEnv(), info[1].As<Napi::String>(), keys);
  if (!writer.ok()) return Throw(info, writer.status());
  return ToHandle(info.Env(), std::make_shared<WriterOwner>(WriterOwner{*writer}));
}

// Without bytes it finishes the file.
Napi::Value WritePages(Call info) {
  const auto owner = FromHandle<WriterOwner>(info[0]);
  const auto given = ToBytes(info[1]);
  if (!owner || !owner->writer || (!given && !info[1].IsNull())) {
    return ThrowUsage(info, "write takes an open writer, and bytes or null");
  }
  const auto bytes = given ? std::make_shared<Bytes>(given->begin(), given->end()) : nullptr;
  return RunForNumber(info, "clustor:seal", [bytes, kept = owner->writer]() mutable {
    const std::shared_ptr<PageFileWriter> writer = std::move(kept);
    return AsNumber(bytes ? writer->Append(*bytes) : writer->Finish());
  });
}

Napi::Value CloseWriter(Call info) {
  if (const auto owner = FromHandle<WriterOwner>(info[0])) owner->writer = nullptr;
  return info.Env().Undefined();
}

}  // namespace

Napi::Object PageFunctions(Napi::Env env) {
  const std::pair<const char*, Napi::Value (*)(Call)> functions[] = {
      {"newHost", NewHost},
      {"setKeys", SetKeys},
      {"freeBytes", FreeBytes},
      {"syncFileSystem", SyncFileSystem},
      {"inspect", Inspect},
      {"open", Open},
      {"status", OfStore<GetStatus>},
      {"unstoredBytes", OfStore<UnstoredBytes>},
      {"takeSlowReadCount", OfStore<TakeSlowReadCount>},
      {"beginCheckpoint", OfStore<BeginCheckpoint>},
      {"continueCheckpoint", OfStore<ContinueCheckpoint>},
      {"continueCheckpointSync", OfStore<ContinueCheckpointSync>},
      {"scan", OfStore<Scan>},
      {"noteDamage", OfStore<NoteDamage>},
      {"close", OfStore<Close>},
      {"openView", OfStore<OpenView>},
      {"readView", ReadView},
      {"hashView", HashView},
      {"closeView", CloseView},
      {"openWriter", OpenWriter},
      {"write", WritePages},
      {"closeWriter", CloseWriter},
  };
  const Napi::Object object = Napi::Object::New(env);
  for (const auto& [name, call] : functions) object.Set(name, Napi::Function::New(env, call, name));
  AddPageLogFunctions(env, object);
  return object;
}

std::shared_ptr<PageStore> ToPageStore(const Napi::Value& value) {
  const auto owner = FromHandle<StoreOwner>(value);
  return owner == nullptr ? nullptr : owner->store;
}

}  // namespace clustor
