#include "sqlite/mount/statement_log.h"

#include <algorithm>
#include <utility>

namespace clustor {
namespace {

// For one path, between two calls of Take.
constexpr size_t kStatementNamesMax = 1000;

void AddError(const StatementError& error, StatementSums* sums) {
  sums->error_count += 1;
  if (!error.fault.empty()) sums->last_error.fault = error.fault;
  if (!error.violation.empty()) sums->last_error.violation = error.violation;
}

void SetLastStatement(const StatementName& name, HolderStatements* statements) {
  statements->last = name.shared_from_this();
  if (name.is_write) statements->last_write = statements->last;
}

}  // namespace

StatementLog& StatementLog::Instance() {
  static StatementLog& log = *new StatementLog;
  return log;
}

uint32_t StatementLog::Open(const std::string& path) {
  const MutexLock lock(&mutex_);
  do {
    ++last_connection_;
  } while (last_connection_ == 0 || connections_.contains(last_connection_));
  connections_.emplace(last_connection_, paths_.try_emplace(path).first);
  return last_connection_;
}

void StatementLog::Close(uint32_t connection) {
  const MutexLock lock(&mutex_);
  connections_.erase(connection);
}

std::optional<std::string> StatementLog::PathOf(uint32_t connection) {
  const MutexLock lock(&mutex_);
  const auto found = connections_.find(connection);
  if (found == connections_.end()) return std::nullopt;
  return found->second->first;
}

void StatementLog::Add(const TimedCall& call, const void* thread, const StatementError* error) {
  const MutexLock lock(&mutex_);
  PathRecord* const found = Find(call.connection);
  if (found == nullptr) return;
  PathRecord& record = *found;
  const uint64_t wait_ns = call.read_wait_ns + call.write_wait_ns;
  if (wait_ns > 0) record.wait_ns_by_thread[thread] += wait_ns;
  if (call.name == nullptr) return;

  const bool has_room =
      record.statements.size() < kStatementNamesMax || record.statements.contains(call.name);
  StatementSums& sums = record.statements[has_room ? call.name : nullptr];
  if (has_room && sums.name == nullptr) sums.name = call.name->shared_from_this();
  sums.count += call.is_continued ? 0 : 1;
  sums.total_ns += call.duration_ns;
  sums.longest_ns = std::max(sums.longest_ns, call.duration_ns);
  sums.read_wait_ns += call.read_wait_ns;
  sums.write_wait_ns += call.write_wait_ns;
  if (error != nullptr) AddError(*error, &sums);
}

void StatementLog::NoteHolder(const TimedCall& call) {
  const MutexLock lock(&mutex_);
  PathRecord* const record = Find(call.connection);
  if (record == nullptr) return;
  record->holder = call.connection;
  record->holder_statements = {};
  if (call.name != nullptr) SetLastStatement(*call.name, &record->holder_statements);
}

void StatementLog::NoteHolderStatement(const TimedCall& call) {
  const MutexLock lock(&mutex_);
  PathRecord* const record = Find(call.connection);
  if (record == nullptr || record->holder != call.connection) return;
  SetLastStatement(*call.name, &record->holder_statements);
}

MountSums StatementLog::Take(const std::string& path) {
  PathRecord taken;
  {
    const MutexLock lock(&mutex_);
    PathRecord& record = paths_[path];
    taken.statements.swap(record.statements);
    taken.wait_ns_by_thread.swap(record.wait_ns_by_thread);
  }
  MountSums sums;
  for (auto& entry : taken.statements) sums.statements.push_back(std::move(entry.second));
  for (const auto& entry : taken.wait_ns_by_thread) {
    sums.wait_ns = std::max(sums.wait_ns, entry.second);
  }
  return sums;
}

HolderStatements StatementLog::StatementsOfHolder(const std::string& path) {
  const MutexLock lock(&mutex_);
  return paths_[path].holder_statements;
}

StatementLog::PathRecord* StatementLog::Find(uint32_t connection) {
  const auto found = connections_.find(connection);
  return found == connections_.end() ? nullptr : &found->second->second;
}

}  // namespace clustor
