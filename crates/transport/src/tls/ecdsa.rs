//! Pure: verifies the signatures of ECDSA that `ring` cannot: those with SHA-512, and those on P-521.
//!
//! All inputs are public, so nothing here needs constant time. It must never be used with a private key.
//! Sources: SEC 1, section 4.1.4; the curves of FIPS 186.
use super::der::{Der, INTEGER, SEQUENCE};
use num_bigint::{BigInt, Sign};

/// The curve y² = x³ - 3x + b, whose points form a group of prime order. The numbers are hexadecimal.
#[derive(Debug)]
pub(super) struct Curve {
    prime: &'static str,
    b: &'static str,
    order: &'static str,
    base_x: &'static str,
    base_y: &'static str,
}

pub(super) const P256: Curve = Curve {
    prime: "ffffffff00000001000000000000000000000000ffffffffffffffffffffffff",
    b: "5ac635d8aa3a93e7b3ebbd55769886bc651d06b0cc53b0f63bce3c3e27d2604b",
    order: "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551",
    base_x: "6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296",
    base_y: "4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5",
};
pub(super) const P384: Curve = Curve {
    prime: "fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffeffffffff\
            0000000000000000ffffffff",
    b: "b3312fa7e23ee7e4988e056be3f82d19181d9c6efe8141120314088f5013875ac656398d\
            8a2ed19d2a85c8edd3ec2aef",
    order: "ffffffffffffffffffffffffffffffffffffffffffffffffc7634d81f4372ddf581a0db2\
            48b0a77aecec196accc52973",
    base_x: "aa87ca22be8b05378eb1c71ef320ad746e1d3b628ba79b9859f741e082542a385502f25d\
            bf55296c3a545e3872760ab7",
    base_y: "3617de4a96262c6f5d9e98bf9292dc29f8f41dbd289a147ce9da3113b5f0b8c00a60b1ce\
            1d7e819d7a431d7c90ea0e5f",
};
pub(super) const P521: Curve = Curve {
    prime: "1fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff\
            fffffffffffffffffffffffffffffffffffffffffffffffffffffffffff",
    b: "51953eb9618e1c9a1f929a21a0b68540eea2da725b99b315f3b8b489918ef109e1561939\
            51ec7e937b1652c0bd3bb1bf073573df883d2c34f1ef451fd46b503f00",
    order: "1fffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffffa51868\
            783bf2f966b7fcc0148f709a5d03bb5c9b8899c47aebb6fb71e91386409",
    base_x: "c6858e06b70404e9cd9e3ecb662395b4429c648139053fb521f828af606b4d3dbaa14b5e\
            77efe75928fe1dc127a2ffa8de3348b3c1856a429bf97e7e31c2e5bd66",
    base_y: "11839296a789a3bc0045c8a5fb42c7d1bd998f54449579b446817afbd17273e662c97ee7\
            2995ef42640c550b9013fad0761353c7086a272c24088be94769fd16650",
};

/// Jacobian coordinates, which may be negative. The point at infinity has z = 0.
type Point = [BigInt; 3];

impl Curve {
    /// Whether `signature`, in DER, is that of an uncompressed public key for this digest.
    pub(super) fn verifies(&self, key: &[u8], digest: &[u8], signature: &[u8]) -> bool {
        let [p, b, n, base_x, base_y] = [self.prime, self.b, self.order, self.base_x, self.base_y]
            .map(|hex| BigInt::parse_bytes(hex.as_bytes(), 16).expect("it is hexadecimal"));
        let (Some(key), Some((r, s))) = (public_point(key, &p, &b), numbers(signature, &n)) else {
            return false;
        };
        let e = unsigned(digest) >> (8 * digest.len() as u64).saturating_sub(n.bits());
        let w = inverse(&s, &n);
        let terms = [(e * &w % &n, [base_x, base_y, BigInt::from(1)]), (&r * &w % &n, key)];
        let mut sum = Point::default();
        for bit in (0..n.bits()).rev() {
            sum = double(&sum, &p);
            for (_, point) in terms.iter().filter(|(factor, _)| factor.bit(bit)) {
                sum = add(&sum, point, &p);
            }
        }
        let [x, _, z] = sum;
        z != BigInt::ZERO && (x + &p) * inverse(&(&z * &z), &p) % &p % &n == r
    }
}

fn unsigned(bytes: &[u8]) -> BigInt {
    BigInt::from_bytes_be(Sign::Plus, bytes)
}

fn inverse(number: &BigInt, prime: &BigInt) -> BigInt {
    number.modpow(&(prime - 2_u32), prime)
}

/// `None` unless the key is a point of the curve.
fn public_point(key: &[u8], p: &BigInt, b: &BigInt) -> Option<Point> {
    let size = p.bits().div_ceil(8) as usize;
    let (x, y) = key.strip_prefix(&[4]).filter(|rest| rest.len() == 2 * size)?.split_at(size);
    let (x, y) = (unsigned(x), unsigned(y));
    let is_valid = x < *p && y < *p && ((&x * &x - 3_u32) * &x + b - &y * &y) % p == BigInt::ZERO;
    is_valid.then(|| [x, y, BigInt::from(1)])
}

/// Returns r and s, if both are between 0 and the order.
fn numbers(signature: &[u8], order: &BigInt) -> Option<(BigInt, BigInt)> {
    let mut outer = Der(signature);
    let mut pair = outer.enter(SEQUENCE).ok()?;
    let mut next = || {
        Some(BigInt::from_signed_bytes_be(pair.take(INTEGER).ok()?))
            .filter(|it| *it > BigInt::ZERO && it < order)
    };
    Some((next()?, next()?)).filter(|_| pair.is_empty() && outer.is_empty())
}

fn double([x, y, z]: &Point, p: &BigInt) -> Point {
    let (yy, zz) = (y * y % p, z * z % p);
    let (slope, s) = ((x - &zz) * (x + &zz) * 3_u32 % p, x * &yy * 4_u32 % p);
    let new_x = (&slope * &slope - &s * 2_u32) % p;
    let new_y = (slope * (s - &new_x) - &yy * &yy * 8_u32) % p;
    [new_x, new_y, y * z * 2_u32 % p]
}

/// The second point has z = 1.
fn add([x, y, z]: &Point, other: &Point, p: &BigInt) -> Point {
    if *z == BigInt::ZERO {
        return other.clone();
    }
    let zz = z * z % p;
    let (dx, dy) = ((&other[0] * &zz - x) % p, (&other[1] * zz * z - y) % p);
    if dx == BigInt::ZERO && dy == BigInt::ZERO {
        return double(other, p);
    }
    let square = &dx * &dx % p;
    let (cube, v) = (&square * &dx % p, x * square % p);
    let new_x = (&dy * &dy - &cube - &v * 2_u32) % p;
    let new_y = (dy * (v - &new_x) - y * cube) % p;
    [new_x, new_y, z * dx % p]
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::{
        digest,
        rand::SystemRandom,
        signature::{self, EcdsaKeyPair, KeyPair},
    };

    #[test]
    fn signatures_of_ring_hold_until_something_changes() {
        let random = SystemRandom::new();
        for (curve, signing, hash) in [
            (P256, &signature::ECDSA_P256_SHA256_ASN1_SIGNING, &digest::SHA256),
            (P384, &signature::ECDSA_P384_SHA384_ASN1_SIGNING, &digest::SHA384),
        ] {
            let stored = EcdsaKeyPair::generate_pkcs8(signing, &random).unwrap();
            let pair = EcdsaKeyPair::from_pkcs8(signing, stored.as_ref(), &random).unwrap();
            let (digest, signature) = (digest::digest(hash, b"a"), pair.sign(&random, b"a").unwrap());
            let inputs = [pair.public_key().as_ref(), digest.as_ref(), signature.as_ref()];
            assert!(curve.verifies(inputs[0], inputs[1], inputs[2]));
            assert!(!curve.verifies(inputs[0], inputs[1], &[SEQUENCE, 6, INTEGER, 1, 0, INTEGER, 1, 0]));
            for index in 0..3 {
                let mut changed = inputs.map(<[u8]>::to_vec);
                changed[index][20] ^= 1;
                assert!(!curve.verifies(&changed[0], &changed[1], &changed[2]), "{index}");
            }
        }
    }
}
