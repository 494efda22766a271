// Seeded random input for the property tests. SEED=n replays one seed.

const kSeeds = 300;

/** Marsaglia's xorshift. */
class Random {
  constructor(seed) {
    this.state = Math.imul(seed, 0x9e3779b1) | 1;
  }

  below(limit) {
    this.state ^= this.state << 13;
    this.state ^= this.state >>> 17;
    this.state ^= this.state << 5;
    return Math.floor(((this.state >>> 0) / 2 ** 32) * limit);
  }

  pick(choices) {
    return choices[this.below(choices.length)];
  }

  list(length_max, make) {
    return Array.from({ length: this.below(length_max + 1) }, make);
  }

  bytes(length_max) {
    return this.list(length_max, () => String.fromCharCode(this.below(256))).join('');
  }

  text(length_max, alphabet = [...'ab /\n\r\t"\\{[,:\0é日😀\u202e\ufeff']) {
    return this.list(length_max, () => this.pick(alphabet)).join('');
  }
}

/** Runs `check` with a generator for each seed. A failure names its seed. */
export function for_seeds(check) {
  const seeds = process.env.SEED ? [Number(process.env.SEED)] : Array.from({ length: kSeeds }, (_, at) => at + 1);
  for (const seed of seeds) {
    try {
      check(new Random(seed));
    } catch (error) {
      throw new Error(`SEED=${seed}: ${error.message}`, { cause: error });
    }
  }
}
