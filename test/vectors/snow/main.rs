//! Prints vector.json: a hybrid handshake between two instances of snow, with RustCrypto's ML-KEM. No test runs this. To repeat it, copy
//! this folder out of the repository, and run `cargo run > vector.json` there.
//!
//! snow has the tokens of `hfs`, but its only KEM is Kyber1024. So it gets ML-KEM-768 in that place, and the protocol's real name.
use ml_kem::{Decapsulate, DecapsulationKey768, EncapsulationKey768, KeyExport};
use serde_json::json;
use snow::params::{CipherChoice, DHChoice, HashChoice, KemChoice, NoiseParams};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Kem, Random};
use snow::{Builder, Error};

const NAME: &str = "Noise_NNhfs+psk0_25519+MLKEM768_AESGCM_SHA256";
const PROLOGUE: &[u8] = b"a prologue";
const PSK: [u8; 32] = counting(0);
const INITIATOR_EPHEMERAL: [u8; 32] = counting(32);
const RESPONDER_EPHEMERAL: [u8; 32] = counting(64);
/// `d` and `z` of FIPS 203.
const KEM_SEED: [u8; 64] = counting(96);
/// `m` of FIPS 203.
const KEM_RANDOMNESS: [u8; 32] = counting(160);
const PAYLOADS: [&str; 6] = ["ping", "pong", "first", "second", "third", "fourth"];

const fn counting<const N: usize>(first: u8) -> [u8; N] {
    let mut bytes = [0; N];
    let mut at = 0;
    while at < N {
        bytes[at] = first + at as u8;
        at += 1;
    }
    bytes
}

struct MlKem768 {
    private: DecapsulationKey768,
    public: Vec<u8>,
}

impl Kem for MlKem768 {
    fn name(&self) -> &'static str {
        "MLKEM768"
    }

    fn pub_len(&self) -> usize {
        1184
    }

    fn ciphertext_len(&self) -> usize {
        1088
    }

    fn shared_secret_len(&self) -> usize {
        32
    }

    fn generate(&mut self, _: &mut dyn Random) {
        self.public = self.private.encapsulation_key().to_bytes().to_vec();
    }

    fn pubkey(&self) -> &[u8] {
        &self.public
    }

    fn encapsulate(&self, public: &[u8], secret_out: &mut [u8], ciphertext_out: &mut [u8]) -> Result<(usize, usize), Error> {
        let key = EncapsulationKey768::new(public.try_into().map_err(|_| Error::Kem)?).map_err(|_| Error::Kem)?;
        let (ciphertext, secret) = key.encapsulate_deterministic(&KEM_RANDOMNESS.into());
        secret_out.copy_from_slice(&secret);
        ciphertext_out.copy_from_slice(&ciphertext);
        Ok((secret.len(), ciphertext.len()))
    }

    fn decapsulate(&self, ciphertext: &[u8], secret_out: &mut [u8]) -> Result<usize, Error> {
        let secret = self.private.decapsulate(ciphertext.try_into().map_err(|_| Error::Kem)?);
        secret_out.copy_from_slice(&secret);
        Ok(secret.len())
    }
}

struct Resolver;

impl CryptoResolver for Resolver {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        DefaultResolver.resolve_rng()
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(choice)
    }

    fn resolve_kem(&self, _: &KemChoice) -> Option<Box<dyn Kem>> {
        Some(Box::new(MlKem768 { private: DecapsulationKey768::from_seed(KEM_SEED.into()), public: Vec::new() }))
    }
}

fn builder(ephemeral: &[u8]) -> Result<Builder<'_>, Error> {
    let mut params: NoiseParams = NAME.replace("MLKEM768", "Kyber1024").parse()?;
    params.name = NAME.into();
    Builder::with_resolver(params, Box::new(Resolver)).fixed_ephemeral_key_for_testing_only(ephemeral).prologue(PROLOGUE)?.psk(0, &PSK)
}

fn main() -> Result<(), Error> {
    let mut initiator = builder(&INITIATOR_EPHEMERAL)?.build_initiator()?;
    let mut responder = builder(&RESPONDER_EPHEMERAL)?.build_responder()?;
    let mut messages = Vec::new();
    let mut record = |payload: &str, sent: &[u8]| {
        messages.push(json!({ "payload": hex::encode(payload), "ciphertext": hex::encode(sent) }));
    };
    let mut sent = [0; 2048];
    let mut received = [0; 2048];

    for (at, payload) in PAYLOADS[..2].iter().enumerate() {
        let (from, to) = if at == 0 { (&mut initiator, &mut responder) } else { (&mut responder, &mut initiator) };
        let length = from.write_message(payload.as_bytes(), &mut sent)?;
        to.read_message(&sent[..length], &mut received)?;
        record(payload, &sent[..length]);
    }
    let handshake_hash = hex::encode(initiator.get_handshake_hash());

    let mut ends = [initiator.into_transport_mode()?, responder.into_transport_mode()?];
    for (at, payload) in PAYLOADS[2..].iter().enumerate() {
        let length = ends[at % 2].write_message(payload.as_bytes(), &mut sent)?;
        ends[1 - at % 2].read_message(&sent[..length], &mut received)?;
        record(payload, &sent[..length]);
    }

    let file = json!({
        "source": "main.rs, with snow 0.10.3 (https://github.com/mcginty/snow) and ml-kem 0.3.8 (https://github.com/RustCrypto/KEMs)",
        "licence": "Both libraries are under Apache-2.0 or MIT. This file only has their output",
        "vector": {
            "protocol_name": NAME,
            "init_prologue": hex::encode(PROLOGUE),
            "init_psks": [hex::encode(PSK)],
            "init_ephemeral": hex::encode(INITIATOR_EPHEMERAL),
            "init_kem_seed": hex::encode(KEM_SEED),
            "resp_prologue": hex::encode(PROLOGUE),
            "resp_psks": [hex::encode(PSK)],
            "resp_ephemeral": hex::encode(RESPONDER_EPHEMERAL),
            "resp_kem_randomness": hex::encode(KEM_RANDOMNESS),
            "handshake_hash": handshake_hash,
            "messages": messages,
        },
    });
    println!("{file:#}");
    Ok(())
}
