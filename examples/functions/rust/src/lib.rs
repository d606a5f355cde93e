//! Functions for card numbers and their holders.
mod mainstem;

/// Whether the check digit of a number is right.
#[unsafe(no_mangle)]
extern "C" fn luhn(pointer: usize, length: usize) -> bool {
    let mut sum = 0;
    for (index, character) in mainstem::text(pointer, length).chars().rev().enumerate() {
        let Some(digit) = character.to_digit(10) else {
            mainstem::fail("a card number has only digits");
            return false;
        };
        let weighted = digit << (index % 2);
        sum += weighted / 10 + weighted % 10;
    }
    sum % 10 == 0
}

/// The first character of each word, or NULL if there is none.
#[unsafe(no_mangle)]
extern "C" fn initials(pointer: usize, length: usize) {
    let name = mainstem::text(pointer, length);
    let letters: String = name.split(' ').filter_map(|word| word.chars().next()).collect();
    if letters.is_empty() { mainstem::null() } else { mainstem::result(letters) }
}

/// Adds the digits of a text to a total.
#[unsafe(no_mangle)]
extern "C" fn add_digits(total: i64, pointer: usize, length: usize) -> i64 {
    let digits = mainstem::bytes(pointer, length).into_iter().filter(u8::is_ascii_digit);
    digits.fold(total, |total, digit| total + i64::from(digit - b'0'))
}
