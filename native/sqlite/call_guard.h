// What the SQL of a database's callers may touch. SQLite names each table, function and pragma to
// an authorizer while it compiles a statement, also those that views, triggers and virtual tables
// use. The engine's own statements run while the guard is off.
#pragma once

#include <cstdint>
#include <string>

namespace clustor {

struct CallGuard {
  enum class Mode : uint8_t { kOff, kQuery, kWrite };

  Mode mode = Mode::kOff;
  // Set by SQL whose effect on the connection outlasts its transaction.
  bool has_changed_connection = false;
  // Set when SQL is compiled that changes the schema or the planner's statistics.
  bool has_changed_schema = false;
  // Set by every question. A driver may have replaced the authorizer with the program's own.
  bool was_asked = false;
  // What was refused last.
  std::string refusal;
};

// The callback of sqlite3_set_authorizer. Its first argument is a DriverConnection.
int Authorize(void* connection, int action, const char* first, const char* second,
              const char* schema, const char* trigger);

}  // namespace clustor
