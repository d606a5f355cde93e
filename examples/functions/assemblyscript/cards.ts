// Functions for card numbers and their holders.
import { fail, nullResult, result, text } from "./mainstem";
export { mainstem_buffer } from "./mainstem";

const ZERO = 48;

/** Whether the check digit of a number is right. */
export function luhn(pointer: usize, length: i32): bool {
  const digits = text(pointer, length);
  let sum = 0;
  for (let index = 0; index < digits.length; index++) {
    const digit = digits.charCodeAt(digits.length - 1 - index) - ZERO;
    if (digit < 0 || digit > 9) {
      fail("a card number has only digits");
      return false;
    }
    const weighted = digit << index % 2;
    sum += weighted / 10 + (weighted % 10);
  }
  return sum % 10 == 0;
}

/** The first character of each word, or NULL if there is none. */
export function initials(pointer: usize, length: i32): void {
  const words = text(pointer, length).split(" ");
  let letters = "";
  for (let index = 0; index < words.length; index++) {
    if (words[index] != "") letters += String.fromCodePoint(words[index].codePointAt(0));
  }
  if (letters == "") nullResult();
  else result(letters);
}

/** Adds the digits of a text to a total. */
export function add_digits(total: i64, pointer: usize, length: i32): i64 {
  const digits = text(pointer, length);
  for (let index = 0; index < digits.length; index++) {
    const digit = digits.charCodeAt(index) - ZERO;
    if (digit >= 0 && digit <= 9) total += digit;
  }
  return total;
}
