#include "binding/mount_functions.h"

#include <cstdlib>
#include <iterator>
#include <string>
#include <utility>

#include "binding/convert.h"
#include "binding/driver_functions.h"
#include "binding/executor.h"
#include "binding/handles.h"
#include "binding/page_functions.h"
#include "os/stop_signals.h"
#include "os/thread.h"
#include "sqlite/mount/driver_call.h"
#include "sqlite/mount/engine_tables.h"
#include "sqlite/mount/mount.h"

namespace clustor {
namespace {

using Call = const Napi::CallbackInfo&;

constexpr uint64_t kMountNsPerMs = 1'000'000;

// Its handle and its thread-safe function own it. Only the node's thread changes it.
struct ServedMount {
  MountServer server;
  std::shared_ptr<Mount> mount;
  // Null once it is closed.
  napi_threadsafe_function function = nullptr;
};

void DeliverMountRequest(napi_env raw_env, napi_value serve, void*, void* data) {
  using Sent = std::shared_ptr<MountRequest>;
  const std::unique_ptr<Sent> sent(static_cast<Sent*>(data));
  if (raw_env == nullptr) return;
  const Napi::Env env(raw_env);
  const MountRequest& request = **sent;
  const auto left_ns = static_cast<int64_t>(request.deadline_ns - MonotonicNowNs());
  const napi_value values[] = {
      ToHandle(env, *sent),
      Napi::Number::New(env, static_cast<int>(request.step)),
      Napi::Number::New(env, request.thread),
      Napi::Number::New(env, static_cast<double>(left_ns) / kMountNsPerMs),
      Napi::Boolean::New(env, request.changes_schema),
      Napi::String::New(env, request.message),
  };
  // It fails only while the thread ends, which closes the mount.
  napi_call_function(env, env.Undefined(), serve, std::size(values), values, nullptr);
}

// Also runs when the node's thread dies.
void FinalizeMount(napi_env, void* data, void*) {
  using Owner = std::shared_ptr<ServedMount>;
  const std::unique_ptr<Owner> owner(static_cast<Owner*>(data));
  ServedMount& served = **owner;
  if (served.mount != nullptr) served.mount->Close(&served.server);
  served.function = nullptr;
}

Napi::Value OpenMount(Call info) {
  const auto stale_ms = ToPosition(info[1]);
  const auto timeout_ms = ToPosition(info[2]);
  if (!info[0].IsString() || !stale_ms || !timeout_ms || !info[3].IsFunction() ||
      !info[4].IsBoolean()) {
    return ThrowUsage(info, "open takes a path, two durations, a function and a flag");
  }
  const auto served = std::make_shared<ServedMount>();
  auto* const owner = new std::shared_ptr<ServedMount>(served);
  if (napi_create_threadsafe_function(info.Env(), info[3], nullptr, info[0], 0, 1, owner,
                                      FinalizeMount, nullptr, DeliverMountRequest,
                                      &served->function) != napi_ok) {
    delete owner;
    return Throw(info, Status(StatusCode::kInternal, "no thread-safe function"));
  }
  const auto deliver = [function = served->function](std::shared_ptr<MountRequest> request) {
    auto* const sent = new std::shared_ptr<MountRequest>(std::move(request));
    if (napi_call_threadsafe_function(function, sent, napi_tsfn_nonblocking) == napi_ok)
      return true;
    delete sent;
    return false;
  };
  served->server = {*stale_ms * kMountNsPerMs, *timeout_ms * kMountNsPerMs, deliver,
                    info[4].As<Napi::Boolean>()};
  avoids_thread_pool |= served->server.serves_other_drivers;
  served->mount = Mount::Open(info[0].As<Napi::String>(), &served->server);
  if (served->mount != nullptr) return ToHandle(info.Env(), served);
  napi_release_threadsafe_function(served->function, napi_tsfn_abort);
  return info.Env().Null();
}

template <Napi::Value (*method)(Call, ServedMount*)>
Napi::Value OfMount(Call info) {
  const auto served = FromHandle<ServedMount>(info[0]);
  return served == nullptr ? ThrowUsage(info, "this takes a mount") : method(info, served.get());
}

Napi::Value CloseMount(Call info, ServedMount* served) {
  served->mount->Close(&served->server);
  if (const napi_threadsafe_function function = std::exchange(served->function, nullptr)) {
    napi_release_threadsafe_function(function, napi_tsfn_abort);
  }
  return info.Env().Undefined();
}

Napi::Value ReplyToMount(Call info, ServedMount* served) {
  const auto request = FromHandle<MountRequest>(info[1]);
  const auto flags = ToPosition(info[2]);
  const std::shared_ptr<PageStore> store = ToPageStore(info[3]);
  if (!request || !flags || (!store && request->step != MountStep::kCommit)) {
    return ThrowUsage(info, "reply takes a request, flags and a page store");
  }
  const MountReply reply{.flags = static_cast<uint32_t>(*flags), .store = store};
  return Napi::Boolean::New(info.Env(), served->mount->Reply(request.get(), reply));
}

Napi::Value FailMountRequest(Call info, ServedMount* served) {
  const auto request = FromHandle<MountRequest>(info[1]);
  const uint64_t code = ToPosition(info[2]).value_or(SQLITE_OK);
  if (!request || code == SQLITE_OK || !info[3].IsString()) {
    return ThrowUsage(info, "fail takes a request, an error code and a message");
  }
  served->mount->Reply(request.get(), {static_cast<int>(code), info[3].As<Napi::String>()});
  return info.Env().Undefined();
}

template <bool (Mount::*method)(uint32_t)>
Napi::Value AskAboutThread(Call info, ServedMount* served) {
  const auto thread = static_cast<uint32_t>(ToPosition(info[1]).value_or(0));
  return Napi::Boolean::New(info.Env(), (*served->mount.*method)(thread));
}

// Another server may have the path by now.
template <void (Mount::*method)()>
Napi::Value TellOpenMount(Call, ServedMount* served) {
  if (served->function != nullptr) (*served->mount.*method)();
  return {};
}

Napi::Value ConfirmMount(Call info, ServedMount* served) {
  std::shared_ptr<PageStore> store = ToPageStore(info[1]);
  if (!store) return ThrowUsage(info, "confirm takes a page store");
  if (served->function != nullptr) served->mount->Confirm(std::move(store));
  return {};
}

template <bool only_checks>
Napi::Value AdoptDraft(Call info) {
  const auto request = FromHandle<MountRequest>(info[0]);
  const std::shared_ptr<PageStore> store = ToPageStore(info[1]);
  if (!request || !store) return ThrowUsage(info, "adopt takes a request and a page store");
  const DraftChanges& changes = request->changes;
  const bool fits = changes.base.store == store &&
                    (only_checks ? Draft::IsNewest(changes.base) : Draft::Adopt(changes));
  return Napi::Boolean::New(info.Env(), fits);
}

Napi::Value AttachLibrary(Call info) {
  const auto library = FromHandle<SqliteLibrary>(info[0]);
  if (!library) return ThrowUsage(info, "attach takes a library");
  KeepVfsDefault(library.get());
  return info.Env().Undefined();
}

Napi::Value AdmitDriver(Call info) {
  if (!info[0].IsString()) return ThrowUsage(info, "admitDriver takes a name");
  return Napi::Boolean::New(info.Env(), Mount::AdmitDriver(info[0].As<Napi::String>()));
}

Napi::Value EnterDriverCall(Call info) {
  DriverCall::Current().Enter(ToTimedCall(info));
  return {};
}

template <bool has_thrown>
Napi::Value LeaveDriverCall(Call info) {
  const DriverCall::Result result = DriverCall::Current().Leave(has_thrown);
  if (result.code == SQLITE_OK) return Napi::Number::New(info.Env(), result.connection);
  const Napi::Object failure = Napi::Object::New(info.Env());
  failure.Set("code", result.code);
  failure.Set("message", result.message);
  return failure;
}

Napi::Value AuthorizeOnMount(Call info) {
  const auto text = [&info](size_t at) {
    return info[at].IsString() ? info[at].As<Napi::String>().Utf8Value() : std::string();
  };
  const auto action = static_cast<int>(ToPosition(info[0]).value_or(0));
  const int verdict = ProtectEngineTables(nullptr, action, text(1).c_str(), text(2).c_str(),
                                          text(3).c_str(), nullptr);
  return Napi::Number::New(info.Env(), verdict);
}

Napi::Value DeferSignal(Call info) {
  if (const auto signal = ToPosition(info[0])) DeferStopSignal(static_cast<int>(*signal));
  return {};
}

Napi::Value HasSignal(Call info) { return Napi::Boolean::New(info.Env(), HasStopSignal()); }

Napi::Value RaiseSignal(Call) {
  RaiseStopSignal();
  return {};
}

// In a worker, `process.exit` ends only that thread.
Napi::Value EndProcess(Call info) {
  if (const auto code = ToPosition(info[0])) std::_Exit(static_cast<int>(*code));
  return ThrowUsage(info, "endProcess takes an exit code");
}

}  // namespace

Napi::Object MountFunctions(Napi::Env env) {
  const std::pair<const char*, Napi::Value (*)(Call)> functions[] = {
      {"open", OpenMount},
      {"close", OfMount<CloseMount>},
      {"reply", OfMount<ReplyToMount>},
      {"fail", OfMount<FailMountRequest>},
      {"isWriter", OfMount<AskAboutThread<&Mount::IsWriter>>},
      {"recallLock", OfMount<AskAboutThread<&Mount::RecallLock>>},
      {"beginConfirmation", OfMount<TellOpenMount<&Mount::BeginConfirmation>>},
      {"confirm", OfMount<ConfirmMount>},
      {"endStaleReads", OfMount<TellOpenMount<&Mount::EndStaleReads>>},
      {"adopt", AdoptDraft<false>},
      {"mayAdopt", AdoptDraft<true>},
      {"attach", AttachLibrary},
      {"admitDriver", AdmitDriver},
      {"enterCall", EnterDriverCall},
      {"leaveCall", LeaveDriverCall<false>},
      {"leaveFailedCall", LeaveDriverCall<true>},
      {"authorize", AuthorizeOnMount},
      {"deferStopSignal", DeferSignal},
      {"hasStopSignal", HasSignal},
      {"raiseStopSignal", RaiseSignal},
      {"endProcess", EndProcess},
  };
  const Napi::Object object = Napi::Object::New(env);
  for (const auto& [name, call] : functions) object.Set(name, Napi::Function::New(env, call, name));
  return object;
}

}  // namespace clustor
