// The smallest agent in C: it answers with the content of its message. `caxton bench agents` runs it.
//
// clang --target=wasm32 -O2 -nostdlib -Wl,--no-entry -Wl,--strip-all -o echo.wasm echo.c

__attribute__((import_module("caxton"), import_name("send_message")))
int send_message(const char *json, int bytes);

static char buffer[4096];

__attribute__((export_name("alloc"))) void *allocate(int bytes) {
  return bytes <= (int)sizeof buffer ? buffer : 0;
}

static int stands_at(const char *text, const char *word) {
  while (*word && *text == *word) text++, word++;
  return !*word;
}

// Turns the commas around "content":… into braces.
__attribute__((export_name("handle_message"))) int handle_message(char *json, int bytes) {
  int start = 0, end = bytes - 1;
  while (start < end && !stands_at(json + start, ",\"content\":")) start++;
  while (start < end && !stands_at(json + end, ",\"conversation_id\":")) end--;
  json[start] = '{';
  json[end] = '}';
  return send_message(json + start, end - start + 1);
}
