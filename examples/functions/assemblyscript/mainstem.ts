// The interface to the host.

@external("mainstem_v1", "result")
declare function hostResult(bytes: ArrayBuffer, length: i32): void;

@external("mainstem_v1", "fail")
declare function hostFail(bytes: ArrayBuffer, length: i32): void;

/** Makes the result NULL. */
@external("mainstem_v1", "null")
export declare function nullResult(): void;

let buffer = new ArrayBuffer(0);

export function mainstem_buffer(length: i32): usize {
  if (length > buffer.byteLength) buffer = new ArrayBuffer(length);
  return changetype<usize>(buffer);
}

/** Returns an argument that is a STRING or JSON. */
export function text(pointer: usize, length: i32): string {
  return String.UTF8.decodeUnsafe(pointer, length);
}

/** Sets a result that is a STRING or JSON. */
export function result(value: string): void {
  const bytes = String.UTF8.encode(value);
  hostResult(bytes, bytes.byteLength);
}

/** Reports an error of this row. */
export function fail(message: string): void {
  const bytes = String.UTF8.encode(message);
  hostFail(bytes, bytes.byteLength);
}
