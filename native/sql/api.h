// The functions of the SQLite that a driver has brought, as it hands them to an extension. SQLite
// only ever appends to that table, so each function is found by its position in sqlite3ext.h.
#pragma once

#include <cstddef>
#include <cstdint>

namespace clustor::sql {

struct Database;
struct Statement;
struct Context;
struct Value;

inline constexpr int kOk = 0;
inline constexpr int kInterrupt = 9;
inline constexpr int kRow = 100;
inline constexpr int kDone = 101;
inline constexpr int kOkLoadPermanently = 256;
inline constexpr int kUtf8 = 1;
inline constexpr int kDeterministic = 0x800;
enum ColumnType { kInteger = 1, kFloat, kText, kBlob, kNull };

class Api {
 public:
  using Function = void (*)(Context*, int, Value**);
  using Entry = int (*)(Database*, char**, const void*);

  explicit Api(const void* table) : table_(static_cast<const Slot*>(table)) {}

  int AutoExtension(Entry entry) const { return Call<int>(192, entry); }
  int Close(Database* db) const { return Call<int>(16, db); }
  const void* ColumnBlob(Statement* row, int at) const { return Call<const void*>(19, row, at); }
  int ColumnBytes(Statement* row, int at) const { return Call<int>(20, row, at); }
  int ColumnCount(Statement* row) const { return Call<int>(22, row); }
  double ColumnDouble(Statement* row, int at) const { return Call<double>(27, row, at); }
  int64_t ColumnInteger(Statement* row, int at) const { return Call<int64_t>(29, row, at); }
  const char* ColumnName(Statement* row, int at) const { return Call<const char*>(30, row, at); }
  const void* ColumnText(Statement* row, int at) const { return Call<const void*>(36, row, at); }
  int TypeOfColumn(Statement* row, int at) const { return Call<int>(38, row, at); }
  int CreateFunction(Database* db, const char* name, int argument_count, int flags, void* data,
                     Function function, void (*destroy)(void*)) const {
    const void* const none = nullptr;
    return Call<int>(162, db, name, argument_count, flags, data, function, none, none, destroy);
  }
  int Configure(Database* db, int option, int value) const {
    const auto configure = reinterpret_cast<int (*)(Database*, int, ...)>(table_[163]);
    return configure(db, option, value, static_cast<int*>(nullptr));
  }
  const char* ErrorMessage(Database* db) const { return Call<const char*>(53, db); }
  int ExtendedErrorCode(Database* db) const { return Call<int>(166, db); }
  const char* FileName(Database* db) const { return Call<const char*>(180, db, "main"); }
  int Finalize(Statement* statement) const { return Call<int>(57, statement); }
  void Interrupt(Database* db) const { Call<void>(64, db); }
  int Open(const char* path, Database** db, int flags) const {
    return Call<int>(135, path, db, flags, static_cast<const char*>(nullptr));
  }
  int Prepare(Database* db, const char* sql, Statement** statement, const char** rest) const {
    return Call<int>(116, db, sql, -1, statement, rest);
  }
  void ResultError(Context* context, const char* text) const { Call<void>(80, context, text, -1); }
  int Step(Statement* statement) const { return Call<int>(94, statement); }
  void* UserData(Context* context) const { return Call<void*>(101, context); }

 private:
  using Slot = void (*)();

  template <typename Result, typename... Arguments>
  Result Call(size_t position, Arguments... arguments) const {
    return reinterpret_cast<Result (*)(Arguments...)>(table_[position])(arguments...);
  }

  const Slot* table_;
};

}  // namespace clustor::sql
