//! What may happen to a request and its answer, and plans of it that follow from a seed.
use protocol::ApiKey;
use std::time::Duration;

/// One request and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// Counts the connections to the proxy, from zero.
    pub connection: u64,
    /// Counts the requests of all connections, from zero.
    pub number: u64,
    /// The API of the request.
    pub key: ApiKey,
    /// The version of the request.
    pub version: i16,
}

/// What the proxy does with one request and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Both are passed on unchanged.
    Pass,
    /// Passes the request on after this time.
    DelayRequest(Duration),
    /// Passes the answer on after this time.
    DelayAnswer(Duration),
    /// Closes the connection. The broker does not get the request.
    LoseRequest,
    /// Closes the connection when the answer comes. The broker did what it was asked.
    LoseAnswer,
    /// Keeps the connection open, and passes neither this request nor any behind it on.
    Silence,
}

/// Faults at random that are the same for the same seed and the same number of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultPlan {
    /// Decides which requests get which fault.
    pub seed: u64,
    /// Of a thousand requests, so many get lost; and so on.
    pub lost_requests: u64,
    /// Of a thousand requests, so many lose their response.
    pub lost_answers: u64,
    /// Of a thousand requests, so many meet a silent connection.
    pub silences: u64,
    /// Of a thousand requests, so many are delayed.
    pub delays: u64,
    /// The maximum of a delay.
    pub longest_delay: Duration,
}

impl FaultPlan {
    /// About one fault in ten requests, most of them short delays.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            lost_requests: 10,
            lost_answers: 10,
            silences: 2,
            delays: 80,
            longest_delay: Duration::from_millis(20),
        }
    }

    /// The fate of a request by its number.
    pub fn fate(&self, number: u64) -> Fate {
        let chance = scatter(self.seed ^ scatter(number));
        let mut left = chance % 1000;
        let mut is = |share: u64| {
            let hit = left < share;
            left = left.wrapping_sub(share);
            hit
        };
        if is(self.lost_requests) {
            return Fate::LoseRequest;
        }
        if is(self.lost_answers) {
            return Fate::LoseAnswer;
        }
        if is(self.silences) {
            return Fate::Silence;
        }
        if !is(self.delays) {
            return Fate::Pass;
        }

        let delay = self
            .longest_delay
            .mul_f64(((chance >> 32) % 1000) as f64 / 1000.0);
        if chance >> 63 == 0 {
            Fate::DelayRequest(delay)
        } else {
            Fate::DelayAnswer(delay)
        }
    }
}

/// The output function of splitmix64.
fn scatter(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_has_the_shares_that_it_names_and_repeats_itself() {
        let plan = FaultPlan {
            silences: 50,
            ..FaultPlan::new(7)
        };
        let fates: Vec<Fate> = (0..100_000).map(|number| plan.fate(number)).collect();
        let count = |is: fn(&Fate) -> bool| fates.iter().filter(|fate| is(fate)).count();

        for (found, expected) in [
            (count(|fate| *fate == Fate::LoseRequest), 1000),
            (count(|fate| *fate == Fate::LoseAnswer), 1000),
            (count(|fate| *fate == Fate::Silence), 5000),
            (
                count(|fate| matches!(fate, Fate::DelayRequest(_) | Fate::DelayAnswer(_))),
                8000,
            ),
        ] {
            assert!(
                found.abs_diff(expected) < expected / 5,
                "{found} for {expected}"
            );
        }

        assert!((0..100).all(|number| plan.fate(number) == fates[number as usize]));
        assert!(
            (0..100)
                .any(|number| FaultPlan { seed: 8, ..plan }.fate(number) != fates[number as usize])
        );
    }
}
