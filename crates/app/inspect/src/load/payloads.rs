//! Pure: generates the keys and values of records. Equal seeds give equal records.

/// The values of the records of a run.
#[derive(Debug)]
pub struct Payloads(ValueSource);

#[derive(Debug)]
enum ValueSource {
    Constant(Vec<u8>),
    RandomLetters(Vec<u8>, Xorshift),
    RandomChoice(Vec<Vec<u8>>, Xorshift),
    Numbers(String),
}

impl Payloads {
    /// Gives every record the same letters, so that generating them costs no time.
    pub fn constant(size: usize) -> Self {
        Self(ValueSource::Constant(lowercase_letters(size)))
    }

    /// Gives every record new random letters.
    pub fn random_letters(size: usize, seed: u64) -> Self {
        Self(ValueSource::RandomLetters(
            vec![0; size],
            Xorshift::new(seed),
        ))
    }

    /// Gives every record one of these values, of which there must be at least one.
    pub fn random_choice(values: Vec<Vec<u8>>, seed: u64) -> Self {
        Self(ValueSource::RandomChoice(values, Xorshift::new(seed)))
    }

    /// Gives every record its number as text.
    pub fn numbers() -> Self {
        Self(ValueSource::Numbers(String::new()))
    }

    pub(super) fn next(&mut self, number: u64) -> &[u8] {
        match &mut self.0 {
            ValueSource::Constant(bytes) => bytes,
            ValueSource::RandomLetters(bytes, random) => {
                bytes.fill_with(|| b'A' + random.below(26) as u8);
                bytes
            }
            ValueSource::RandomChoice(values, random) => {
                &values[random.below(values.len() as u64) as usize]
            }
            ValueSource::Numbers(text) => {
                *text = number.to_string();
                text.as_bytes()
            }
        }
    }
}

/// The keys of the records of a run, which are numbers as text. By default records have no key.
#[derive(Debug, Default)]
pub struct Keys(KeySource);

#[derive(Debug, Default)]
enum KeySource {
    #[default]
    None,
    RoundRobin(u64),
    Random(u64, Xorshift),
}

impl Keys {
    /// Uses `count` keys one after the other. It must not be zero.
    pub fn round_robin(count: u64) -> Self {
        Self(KeySource::RoundRobin(count))
    }

    /// Chooses among `count` keys at random.
    pub fn random(count: u64, seed: u64) -> Self {
        // The seed is inverted so that keys do not follow the values of the same seed.
        Self(KeySource::Random(count, Xorshift::new(!seed)))
    }

    pub(super) fn next(&mut self, number: u64) -> Option<String> {
        match &mut self.0 {
            KeySource::None => None,
            KeySource::RoundRobin(count) => Some((number % *count).to_string()),
            KeySource::Random(count, random) => Some(random.below(*count).to_string()),
        }
    }
}

/// Returns pseudo-random characters, which are the same in every run. They do not compress to
/// almost nothing.
pub(super) fn lowercase_letters(size: usize) -> Vec<u8> {
    let mut random = Xorshift::new(0);
    (0..size).map(|_| b'a' + random.below(26) as u8).collect()
}

#[derive(Debug)]
struct Xorshift(u64);

impl Xorshift {
    fn new(seed: u64) -> Self {
        Self(seed ^ 0x2545_f491_4f6c_dd1d)
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % limit.max(1)
    }
}

/// The bytes that `kafka-e2e-latency` sends: one repeated letter, drawn as `java.util.Random(0)`
/// does.
pub(super) struct RepeatedLetters(u64);

impl Default for RepeatedLetters {
    fn default() -> Self {
        Self(Self::MULTIPLIER)
    }
}

impl RepeatedLetters {
    const MULTIPLIER: u64 = 0x5_DEEC_E66D;

    pub(super) fn take(&mut self, length: usize) -> Vec<u8> {
        self.0 = (self.0.wrapping_mul(Self::MULTIPLIER) + 0xB) & ((1 << 48) - 1);
        // Of the top 31 bits. Java draws again where they are so large that characters would not be
        // equally likely.
        let bits = self.0 >> 17;
        match bits < (1 << 31) / 26 * 26 {
            true => vec![b'A' + (bits % 26) as u8; length],
            false => self.take(length),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_are_javas() {
        let mut generator = RepeatedLetters::default();
        let first: Vec<u8> = (0..3).flat_map(|_| generator.take(1)).collect();
        assert_eq!(first, b"SSX");
    }
}
