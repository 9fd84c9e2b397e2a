//! An agent in Rust: it counts its messages. Before Rust 1.78 the target is called wasm32-wasi.
//!
//! rustc --target wasm32-wasip1 --crate-type cdylib -O -C strip=symbols counter.rs

#[link(wasm_import_module = "caxton")]
extern "C" {
    fn send_message(json: *const u8, bytes: usize) -> i32;
    fn load_data(key: *const u8, key_bytes: usize, out: *mut u8, capacity: usize) -> i32;
    fn store_data(key: *const u8, key_bytes: usize, value: *const u8, value_bytes: usize) -> i32;
}

const KEY: &str = "count";

#[no_mangle]
pub extern "C" fn alloc(bytes: usize) -> *mut u8 {
    Box::into_raw(vec![0u8; bytes].into_boxed_slice()).cast()
}

/// # Safety
/// The host passes what `alloc` gave it, filled with the message.
#[no_mangle]
pub unsafe extern "C" fn handle_message(json: *mut u8, bytes: usize) -> i32 {
    let message = Vec::from_raw_parts(json, bytes, bytes);
    println!("got {}", String::from_utf8_lossy(&message));

    let mut stored = [0u8; 8];
    load_data(KEY.as_ptr(), KEY.len(), stored.as_mut_ptr(), stored.len());
    let count = u64::from_le_bytes(stored) + 1;
    stored = count.to_le_bytes();
    store_data(KEY.as_ptr(), KEY.len(), stored.as_ptr(), stored.len());

    let answer = format!("{{\"content\":{count}}}");
    send_message(answer.as_ptr(), answer.len())
}
