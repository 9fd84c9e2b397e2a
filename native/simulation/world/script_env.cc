#include "simulation/world/script_env.h"

#include <cerrno>
#include <cstring>
#include <set>
#include <utility>
#include <vector>

namespace clustor::test {
namespace {

thread_local Napi::ObjectReference* script_system = nullptr;
// These two are kept here because destructors use them, which may run when JavaScript cannot.
thread_local uint64_t monotonic_ns = 0;
thread_local std::set<int64_t> locked_inodes;

Napi::Value ToJs(const std::string& text) { return Napi::String::New(script_system->Env(), text); }

Napi::Value ToJs(uint64_t number) {
  return Napi::Number::New(script_system->Env(), static_cast<double>(number));
}

Napi::Value ToJs(std::span<const std::byte> bytes) {
  return Napi::Buffer<std::byte>::Copy(script_system->Env(), bytes.data(), bytes.size());
}

// Empty if the thread is being terminated.
template <typename... Arguments>
Napi::Value Call(const char* method, const Arguments&... arguments) {
  const Napi::Object system = script_system->Value();
  const Napi::Value result =
      system.Get(method).As<Napi::Function>().Call(system, {ToJs(arguments)...});
  if (!result.IsEmpty()) return result;
  const Napi::Env env = system.Env();
  napi_value thrown = nullptr;
  napi_get_and_clear_last_exception(env, &thrown);
  if (IsCallAborted(env)) return result;
  // An exception is a defect of the simulator.
  Napi::Error::Fatal(method, Napi::Value(env, thrown).ToString().Utf8Value().c_str());
}

// The descriptors and new sizes of temporary files. They may shrink or be closed in a finalizer,
// which must not call the script, so the next system call reports that.
thread_local std::vector<std::pair<uint64_t, uint64_t>> shrunk_files;

// A system call fails by returning its negated errno.
template <typename... Arguments>
StatusOr<Napi::Value> Syscall(const char* name, const std::string& path,
                              const Arguments&... arguments) {
  for (const auto& [descriptor, bytes] : std::exchange(shrunk_files, {})) {
    Call("shrink", descriptor, bytes);
  }
  const Napi::Value result = Call(name, arguments...);
  if (result.IsEmpty()) return Status::FromErrno(EIO, name, path);
  if (result.IsNumber() && result.As<Napi::Number>().DoubleValue() < 0) {
    return Status::FromErrno(-result.As<Napi::Number>().Int32Value(), name, path);
  }
  return result;
}

uint64_t ToNumber(Napi::Value value) {
  return static_cast<uint64_t>(value.As<Napi::Number>().Int64Value());
}

StatusOr<uint64_t> ToNumber(const StatusOr<Napi::Value>& result) {
  RETURN_IF_ERROR(result.status());
  return ToNumber(*result);
}

size_t CopyBytes(Napi::Value from, std::span<std::byte> into) {
  const Napi::Uint8Array bytes = from.As<Napi::Uint8Array>();
  if (bytes.ByteLength() > 0) std::memcpy(into.data(), bytes.Data(), bytes.ByteLength());
  return bytes.ByteLength();
}

class ScriptFile final : public File {
 public:
  ScriptFile(uint64_t descriptor, std::string path)
      : descriptor_(descriptor), path_(std::move(path)) {}
  ~ScriptFile() override {
    if (is_temporary()) shrunk_files.emplace_back(descriptor_, 0);
  }

  Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) override {
    return Syscall("pwrite", path_, descriptor_, offset, bytes).status();
  }

  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) override {
    const StatusOr<Napi::Value> result =
        Syscall("pread", path_, descriptor_, offset, uint64_t{into.size()});
    RETURN_IF_ERROR(result.status());
    // The stored bytes, and the length of what was read: zeros at the end of a file are not stored.
    const Napi::Object view = result->As<Napi::Object>();
    const size_t stored = CopyBytes(view.Get(0u), into);
    const size_t length = ToNumber(Napi::Value(view.Get(1u)));
    if (length > stored) std::memset(into.data() + stored, 0, length - stored);
    return length;
  }

  Status SyncData() override { return Syscall("fdatasync", path_, descriptor_).status(); }

  Status Allocate(uint64_t bytes) override {
    return Syscall("fallocate", path_, descriptor_, bytes).status();
  }

  Status Deallocate(uint64_t offset, uint64_t bytes) override {
    return Syscall("punchHole", path_, descriptor_, offset, bytes).status();
  }

  Status Truncate(uint64_t bytes) override {
    if (!is_temporary()) return Syscall("ftruncate", path_, descriptor_, bytes).status();
    shrunk_files.emplace_back(descriptor_, bytes);
    return Status::Ok();
  }

  StatusOr<uint64_t> Bytes() override { return ToNumber(Syscall("fstat", path_, descriptor_)); }

 private:
  bool is_temporary() const { return path_.find("-temporary-") != std::string::npos; }

  const uint64_t descriptor_;
  const std::string path_;
};

class ScriptLock final : public FileLock {
 public:
  explicit ScriptLock(int64_t inode) : inode_(inode) {}
  ~ScriptLock() override { locked_inodes.erase(inode_); }

 private:
  const int64_t inode_;
};

class ScriptEnvImpl final : public Env {
 public:
  StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) override {
    constexpr const char* kFlags[] = {"r", "r+", "wx+", "w+"};
    const std::string flags = kFlags[static_cast<size_t>(mode)];
    const StatusOr<uint64_t> descriptor = ToNumber(Syscall("open", path, path, flags));
    RETURN_IF_ERROR(descriptor.status());
    return std::unique_ptr<File>(std::make_unique<ScriptFile>(*descriptor, path));
  }

  Status RemoveFile(const std::string& path) override {
    return Syscall("unlink", path, path).status();
  }

  Status RenameFile(const std::string& from, const std::string& to) override {
    return Syscall("rename", from, from, to).status();
  }

  StatusOr<bool> FileExists(const std::string& path) override {
    const StatusOr<uint64_t> inode = ToNumber(Syscall("access", path, path));
    RETURN_IF_ERROR(inode.status());
    return *inode != 0;
  }

  Status CreateDirectories(const std::string& path) override {
    return Syscall("mkdir", path, path).status();
  }

  StatusOr<std::vector<std::string>> ListDirectory(const std::string& path) override {
    const StatusOr<Napi::Value> listed = Syscall("opendir", path, path);
    RETURN_IF_ERROR(listed.status());
    const Napi::Array list = listed->As<Napi::Array>();
    std::vector<std::string> names;
    for (uint32_t i = 0; i < list.Length(); ++i) names.push_back(list.Get(i).ToString());
    return names;
  }

  Status SyncDirectory(const std::string& path) override {
    return Syscall("fsync", path, path).status();
  }

  StatusOr<std::unique_ptr<FileLock>> LockFile(const std::string& path) override {
    const StatusOr<uint64_t> inode = ToNumber(Syscall("flock", path, path));
    RETURN_IF_ERROR(inode.status());
    if (!locked_inodes.insert(static_cast<int64_t>(*inode)).second) {
      StatusDetails details;
      details.message = path + " is locked by another process";
      details.path = path;
      return Status(StatusCode::kLocked, std::move(details));
    }
    return std::unique_ptr<FileLock>(std::make_unique<ScriptLock>(static_cast<int64_t>(*inode)));
  }

  StatusOr<bool> IsLocked(const std::string& path) override {
    const StatusOr<uint64_t> inode = ToNumber(Syscall("access", path, path));
    RETURN_IF_ERROR(inode.status());
    return locked_inodes.count(static_cast<int64_t>(*inode)) > 0;
  }

  StatusOr<uint64_t> FreeBytes(const std::string& path) override {
    return ToNumber(Syscall("statvfs", path, path));
  }

  StatusOr<FileSystem> FileSystemKind(const std::string&) override {
    return FileSystem{FileSystem::Kind::kLocal, "simulated"};
  }

  Status RandomBytes(std::span<std::byte> into) override {
    CopyBytes(Call("randomBytes", uint64_t{into.size()}), into);
    return Status::Ok();
  }

  uint64_t MonotonicNs() override { return monotonic_ns; }
  uint64_t WallClockMs() override { return ToNumber(Call("wallClockMs")); }
};

}  // namespace

Env* ScriptEnv() {
  static ScriptEnvImpl* const kEnv = new ScriptEnvImpl();
  return kEnv;
}

void SetScriptSystem(const Napi::CallbackInfo& info) {
  // Never destroyed: thread-local destructors run after Node.js has torn its environment down.
  if (script_system == nullptr) script_system = new Napi::ObjectReference();
  script_system->Reset(info[0].As<Napi::Object>(), 1);
}

void SetScriptClock(const Napi::CallbackInfo& info) { monotonic_ns = ToNumber(info[0]); }

}  // namespace clustor::test
