#include "binding/file_calls.h"

#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/slab.h"
#include "binding/convert.h"
#include "binding/js_error.h"
#include "binding/loop_waker.h"
#include "os/env.h"
#include "os/library.h"
#include "os/mutex.h"
#include "os/thread.h"

namespace clustor {
namespace {

// The arguments and the results of a call. It owns all of them, since it may outlast JavaScript.
struct FileCallData {
  std::vector<std::string> paths;
  Slab bytes;
  DirectoryEntries entries;
  std::vector<double> sizes;
};

Status WriteWholeFile(Env* env, FileCallData* data) {
  const StatusOr<std::unique_ptr<File>> file = env->OpenFile(data->paths[0], OpenMode::kTruncate);
  RETURN_IF_ERROR(file.status());
  RETURN_IF_ERROR((*file)->WriteAt(0, data->bytes.span()));
  data->bytes = Slab();
  return (*file)->SyncData();
}

Status ReadWholeFile(Env* env, FileCallData* data) {
  const StatusOr<std::unique_ptr<File>> file = env->OpenFile(data->paths[0], OpenMode::kReadOnly);
  RETURN_IF_ERROR(file.status());
  // A directory has a senseless length, and fails here.
  std::byte first;
  RETURN_IF_ERROR((*file)->ReadAt(0, {&first, 1}).status());
  const StatusOr<uint64_t> bytes = (*file)->Bytes();
  RETURN_IF_ERROR(bytes.status());
  if (*bytes > INT32_MAX || !data->bytes.Grow(*bytes)) return OutOfMemory(*bytes);
  const StatusOr<size_t> got = (*file)->ReadAt(0, data->bytes.mutable_span());
  if (got.ok()) data->bytes.Shrink(*got);
  return got.status();
}

Status ListFileEntries(Env* env, FileCallData* data) {
  StatusOr<DirectoryEntries> entries = env->ListEntries(data->paths[0]);
  if (entries.ok()) data->entries = std::move(*entries);
  return entries.status();
}

Status MeasureFiles(Env* env, FileCallData* data) {
  for (const std::string& path : data->paths) {
    const StatusOr<uint64_t> bytes = env->FileBytes(path);
    data->sizes.push_back(bytes.ok() ? static_cast<double>(*bytes) : -1);
  }
  return Status::Ok();
}

Napi::Value FromNames(Napi::Env env, const std::vector<std::string>& names) {
  Napi::Array array = Napi::Array::New(env, names.size());
  for (uint32_t at = 0; at < names.size(); ++at) array.Set(at, names[at]);
  return array;
}

Napi::Value FromEntries(Napi::Env env, const FileCallData& data) {
  Napi::Object object = Napi::Object::New(env);
  object.Set("files", FromNames(env, data.entries.files));
  object.Set("directories", FromNames(env, data.entries.directories));
  return object;
}

struct FileCallKind {
  std::string_view name;
  size_t paths_min;
  Status (*run)(Env*, FileCallData*);
  Napi::Value (*convert)(Napi::Env, const FileCallData&) = nullptr;
};

constexpr FileCallKind kFileCallKinds[] = {
    {"write", 1, WriteWholeFile},
    {"read", 1, ReadWholeFile,
     [](Napi::Env env, const FileCallData& data) { return FromBytes(env, data.bytes.span()); }},
    {"list", 1, ListFileEntries, FromEntries},
    {"measure", 0, MeasureFiles,
     [](Napi::Env env, const FileCallData& data) { return FromDoubles(env, data.sizes); }},
    {"makeDirectories", 1,
     [](Env* env, FileCallData* data) { return env->CreateDirectories(data->paths[0]); }},
    {"rename", 2,
     [](Env* env, FileCallData* data) { return env->RenameFile(data->paths[0], data->paths[1]); }},
    {"syncDirectory", 1,
     [](Env* env, FileCallData* data) { return env->SyncDirectory(data->paths[0]); }},
    {"remove", 1, [](Env* env, FileCallData* data) { return env->RemoveFile(data->paths[0]); }},
    {"removeDirectory", 1,
     [](Env* env, FileCallData* data) { return env->RemoveEmptyDirectory(data->paths[0]); }},
};

// Owns itself until its promise is settled. If the environment ends first, the object stays for
// good, because destroying it would join its thread.
class FileCall final : public LoopWaker::Listener {
 public:
  FileCall(napi_env env, const FileCallKind& kind, FileCallData data, napi_deferred deferred)
      : env_(env), kind_(kind), deferred_(deferred), data_(std::move(data)) {}

  static void Start(std::shared_ptr<FileCall> call, std::shared_ptr<LoopWaker> waker) {
    call->self_ = call;
    call->waker_ = std::move(waker);
    call->id_ = call->waker_->Join(call.get());
    call->waker_->Hold();
    static_cast<void>(napi_add_env_cleanup_hook(call->env_, Abandon, call.get()));
    if (call->thread_.Start(Run, call.get())) return;
    call->status_ = Status(StatusCode::kOutOfMemory, "the system has no thread to give");
    call->OnWake();
  }

  // The call no longer keeps the process alive.
  void Release() {
    if (std::exchange(holds_, false)) waker_->Unhold();
  }

 private:
  static void* Run(void* argument) {
    auto* const call = static_cast<FileCall*>(argument);
    call->status_ = call->kind_.run(PosixEnv(), &call->data_);
    const MutexLock lock(&call->mutex_);
    if (call->is_abandoned_ || !call->waker_->Wake(call->id_)) call->data_ = {};
    return nullptr;
  }

  static void Abandon(void* argument) {
    auto* const call = static_cast<FileCall*>(argument);
    // Node unloads an addon with the last worker that uses it.
    KeepOwnLibraryLoaded();
    const MutexLock lock(&call->mutex_);
    call->is_abandoned_ = true;
    call->holds_ = false;
    call->waker_->Abandon(call->id_);
  }

  void OnWake() override {
    const std::shared_ptr<FileCall> self = std::move(self_);
    thread_.Join();
    static_cast<void>(napi_remove_env_cleanup_hook(env_, Abandon, this));
    Release();
    waker_->Leave(id_);
    const Napi::Env env(env_);
    // Either fails only while the environment goes down.
    if (!status_.ok()) {
      static_cast<void>(napi_reject_deferred(env, deferred_, ToJsError(env, status_)));
      return;
    }
    const Napi::Value result = kind_.convert ? kind_.convert(env, data_) : env.Undefined();
    static_cast<void>(napi_resolve_deferred(env, deferred_, result));
  }

  const napi_env env_;
  const FileCallKind& kind_;
  const napi_deferred deferred_;
  // Constant once the thread runs.
  std::shared_ptr<LoopWaker> waker_;
  LoopWaker::ListenerId id_ = 0;
  // The thread's, until it is joined.
  FileCallData data_;
  Status status_;
  // Of the JavaScript thread.
  std::shared_ptr<FileCall> self_;
  Thread thread_;
  bool holds_ = true;

  Mutex mutex_;
  bool is_abandoned_ GUARDED_BY(mutex_) = false;
};

const FileCallKind* FindFileCallKind(const Napi::Value& name) {
  const std::string text = name.IsString() ? name.As<Napi::String>().Utf8Value() : "";
  for (const FileCallKind& kind : kFileCallKinds) {
    if (kind.name == text) return &kind;
  }
  return nullptr;
}

StatusOr<FileCallData> ToFileCallData(const Napi::CallbackInfo& info, const FileCallKind* kind) {
  const Status invalid(StatusCode::kInvalidArgument, "callFiles(name, paths, bytes)");
  if (kind == nullptr || !info[1].IsArray()) return invalid;
  FileCallData data;
  const Napi::Array paths = info[1].As<Napi::Array>();
  for (uint32_t at = 0; at < paths.Length(); ++at) {
    const Napi::Value path = paths.Get(at);
    if (!path.IsString()) return invalid;
    data.paths.push_back(path.As<Napi::String>().Utf8Value());
    if (data.paths.back().find('\0') != std::string::npos) return invalid;
  }
  if (data.paths.size() < kind->paths_min) return invalid;
  if (info[2].IsUndefined()) return data;
  const std::optional<std::span<std::byte>> bytes = ToBytes(info[2]);
  if (!bytes) return invalid;
  if (!data.bytes.Grow(bytes->size())) return OutOfMemory(bytes->size());
  if (!bytes->empty()) std::memcpy(data.bytes.data(), bytes->data(), bytes->size());
  return data;
}

}  // namespace

Napi::Value CallFilesJs(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  const FileCallKind* const kind = FindFileCallKind(info[0]);
  StatusOr<FileCallData> data = ToFileCallData(info, kind);
  if (!data.ok()) return Throw(env, data.status());
  napi_deferred deferred = nullptr;
  napi_value promise = nullptr;
  if (IsCallAborted(env) || napi_create_promise(env, &deferred, &promise) != napi_ok) return {};
  StatusOr<std::shared_ptr<LoopWaker>> waker = LoopWaker::Of(env);
  if (!waker.ok()) return Throw(env, waker.status());
  const auto call = std::make_shared<FileCall>(env, *kind, std::move(*data), deferred);
  FileCall::Start(call, std::move(*waker));
  const auto release = [weak = std::weak_ptr(call)](const Napi::CallbackInfo&) {
    if (const std::shared_ptr<FileCall> running = weak.lock()) running->Release();
  };
  Napi::Object object = Napi::Object::New(env);
  object.Set("result", Napi::Value(env, promise));
  object.Set("release", Napi::Function::New(env, release));
  return object;
}

}  // namespace clustor
