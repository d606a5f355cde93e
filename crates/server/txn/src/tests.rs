mod limits;
mod lost_tails;
mod player;
mod random;
mod records;
mod reservations;
mod rules;
mod states;
