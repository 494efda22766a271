// Straight chains with unusual names, constraints, policies and encodings. They are encoded here, because Go's library
// refuses to create most of them.
package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"net/netip"
	"strings"
)

// The tags of a GeneralName.
const mail, dns, uri, address = 0x81, 0x82, 0x86, 0x87

// The positions in a chain. The last is presented, but not needed.
const leaf, lower, upper, root, unused = 0, 1, 2, 3, 4

// What is unusual in the current layout. "doubtful" marks one that we may refuse although Go accepts it.
var notes []string

var oddities = map[string]func([]draft){"names": oddNames, "policies": oddPolicies, "fields": oddField, "mutations": mutation}

// The encoded fields of a certificate.
type draft struct {
	version, serial, algorithm, subject, notAfter, key, basic, extensions string
	mutate                                                                bool
}

func note(format string, values ...any) { notes = append(notes, fmt.Sprintf(format, values...)) }

func der(tag byte, parts ...string) string {
	encoded := must(asn1.Marshal([]byte(strings.Join(parts, ""))))
	encoded[0] = tag
	return string(encoded)
}

func seq(parts ...string) string        { return der(0x30, parts...) }
func oid(arcs ...int) string            { return string(must(asn1.Marshal(asn1.ObjectIdentifier(arcs)))) }
func commonName(value string) string    { return seq(der(0x31, seq(oid(2, 5, 4, 3), value))) }
func plain(id int, value string) string { return seq(oid(2, 5, 29, id), der(4, value)) }
func maybeCritical(id int, value string) string {
	return seq(oid(2, 5, 29, id), pick("", der(1, "\xff")), der(4, value))
}

func several(most int, one func() string) (all string) {
	for range 1 + rng.Intn(most) {
		all += one()
	}
	return
}

func mostly(usual string, rare ...string) string { return pick(usual, usual, usual, pick(rare...)) }

func doubtful(usual string, rare ...string) string {
	if rng.Intn(12) > 0 {
		return usual
	}
	note("doubtful")
	return pick(rare...)
}

func domainName() string {
	usual := pick("prod.test", "a.prod.test", "b.a.prod.test", "A.PROD.Test", "aprod.test", "a-prod.test", "test", "dev.test")
	return doubtful(mostly(usual, "*.test", "*.Prod.test", "*", "*a.test", "a.*.test", "a_b.prod.test", "xn--a.test", "10.0.0.1",
		"a..prod.test", "a b.prod.test", "prod.test\x00.a", "\xc3\xa4.prod.test", "prod%2etest", "prod.test/a", "prod.test\\.a",
		strings.Repeat("a", 70)+".prod.test", "010.0.0.1"),
		"", ".", "a.prod.test.", "prod.test.", ".prod.test", "a@prod.test", "[::1]", "[10.0.0.1]", "[prod.test]", "::1",
		"[fe80::1%25a]", "prod.test:1", "a[b.test", "a]b.test", "%c3%a4.test", "a%25.test", "a<b.test")
}

func mailbox() string {
	return doubtful(mostly("x", "X", `"x"`, `\x`, `"\x"`, `"x y"`, `"x@y"`, `""`, "x.y", ".x", "x.", "x..y", "x y", "x+y", "", `"x`,
		"x(y)", `"x"y`, `\.x`), `x\`, `x\ y`, "\"\t\"", "\"\x01\"") + doubtful("@", "", "@@") + domainName()
}

func addressBytes() string {
	text := doubtful(pick("10.0.0.0", "10.0.0.1", "10.1.0.0", "11.0.0.0", "0.0.0.0", "::", "::1", "fd00::1", "a00::"), "::ffff:10.0.0.1")
	return string(netip.MustParseAddr(text).AsSlice())
}

func otherName() string {
	return pick(der(0xa4, commonName(der(12, "a"))), der(0x88, "\x2a\x03"),
		der(0xa0, oid(1, 3, 6, 1, 5, 5, 7, 8, 9), der(0xa0, der(12, "x@prod.test"))))
}

func altName(kind byte) string {
	switch kind {
	case dns:
		return doubtful(der(dns, domainName()), der(dns|0x20, der(4, "prod.test")))
	case mail:
		return der(mail, mailbox())
	case uri:
		return der(uri, mostly(pick("spiffe://", "https://"), "//", "", "urn:", "a:/", "a:///", "1a://", "A://"),
			mostly("", "u@", "u:p@", "dev.test:1@", "u@v@", "u v@"), domainName(), doubtful(mostly("", ":1", ":", ":a"), ":1:2"),
			mostly(pick("", "/a"), "/a:b", "?a:b", "#a", "/@dev.test", "?@dev.test", "/%zz", "#%zz", "/a b", "/\n"))
	case address:
		return der(address, addressBytes(), doubtful("", "\x00"))
	}
	return otherName()
}

func subtree(kind byte) string {
	base := der(kind, mostly("", "."), domainName())
	switch kind {
	case mail:
		base = pick(base, der(mail, mailbox()))
	case address:
		network := addressBytes()
		mask := doubtful(pick("", "\xfe", "\xff", "\xff\xff", strings.Repeat("\xff", 13)), "\x0f", "\xff\x00\xff")
		if strings.ContainsAny(network[1:], "\x01") || mask == "" || mask == "\xfe" {
			note("doubtful") // Go overlooks some exclusions that have host bits.
		}
		base = der(address, network, (mask + strings.Repeat("\x00", 16))[:len(network)], doubtful("", "\x00"))
	case 0:
		base = otherName()
	}
	return seq(doubtful(base, der(dns|0x20, der(4, "prod.test"))), mostly("", "", der(0x80, "\x01"), der(0x81, "\x01")))
}

func oddNames(chain []draft) {
	usual := pick[byte](dns, mail, uri, address)
	kind := func() byte { return pick(usual, usual, usual, pick[byte](dns, mail, uri, address, 0)) }
	names, at := several(pick(1, 2), func() string { return altName(kind()) }), pick(leaf, leaf, leaf, rng.Intn(len(chain)))
	chain[at].extensions += maybeCritical(17, seq(names))
	note("names of %d: %+q", at, names)
	for range pick(0, 1, 1, 1, 1, 2) {
		list := func(tag byte) string { return der(tag, several(pick(1, 3), func() string { return subtree(kind()) })) }
		var lists string
		for _, tag := range []byte(mostly(pick("\xa0", "\xa1"), "\xa0\xa1", "\xa0\xa1", "")) {
			lists += list(tag)
		}
		at = pick(lower, root, rng.Intn(len(chain)))
		chain[at].extensions += maybeCritical(30, seq(lists))
		note("constraints of %d: %+q", at, lists)
	}
}

func oddPolicies(chain []draft) {
	a, b, all := oid(1, 2, 1), oid(1, 2, 2), oid(2, 5, 29, 32, 0)
	count := func(tag byte) string { return der(tag, pick("\x00", "\x01", "\x02", "\x03")) }
	for at := range chain[:unused] {
		var mappings string
		if rng.Intn(3) == 0 {
			mappings = plain(33, seq(several(2, func() string { return doubtful(seq(pick(a, b), pick(a, b)), seq(a, all), seq(all, b)) })))
		}
		chain[at].extensions = mostly(plain(32, seq(pick(seq(a), seq(b), seq(all), seq(a)+seq(b), seq(a)+seq(all)))), "") +
			mappings +
			mostly("", plain(36, seq(pick(count(0x80), count(0x81), count(0x80)+count(0x81))))) + mostly("", plain(54, count(2)))
		note("%x", chain[at].extensions)
	}
	chain[lower].subject = mostly(chain[lower].subject, chain[upper].subject, strings.Replace(chain[upper].subject, "n", "N", 1))
	note("%+q", chain[lower].subject)
}

func oddField(chain []draft) {
	at := rng.Intn(len(chain))
	c, huge, location := &chain[at], "\x01"+strings.Repeat("\x00", 9), der(uri, "http://a.test")
	set := func(field *string, options ...string) {
		*field = pick(options...)
		note("doubtful %d: %x", at, *field)
	}
	switch rng.Intn(12) {
	case 0:
		set(&c.version, "", der(0xa0, der(2, pick("\x00", "\x01", "\x03", "\xff"))))
	case 1:
		set(&c.serial, der(2, pick("\x00", "\xff", "\x00\x01", huge+huge+huge)), "\x02\x81\x01\x01")
	case 2, 3:
		value := der(pick[byte](3, 4, 12, 18, 19, 20, 22, 26, 28, 30), pick("12", "a_", "*&", "\xff\xfe", "\xfd\xd0", "\xd8\x00", "\x00\x00\x00a"))
		set(&c.subject, seq(c.subject[2:], commonName(value)[2:]))
	case 4:
		set(&c.notAfter, der(23, pick("4901010000Z", "490101000000+0100", "490101000000+0000", "490230000000Z", "490101000060Z")),
			der(24, pick("20990101000000Z", "20990101000000.5Z", "209901010000Z", "20990101000000")))
	case 5:
		key := keys[at%len(keys)]
		set(&c.key, seq(c.key[2:23], der(3, "\x00", string(elliptic.MarshalCompressed(key.Curve, key.X, key.Y)))))
	case 6:
		set(&c.basic, "", plain(19, seq(der(1, pick("\x00", "\x01")))), plain(19, seq(der(1, "\xff"), der(2, pick("\xff", huge)))))
	case 7:
		set(&c.extensions, maybeCritical(pick(14, 15, 17, 18, 19, 30, 31, 32, 33, 35, 36, 37, 54), pick("", seq(), der(4, "a"), seq(seq()))))
	default:
		set(&c.extensions, plain(99, "")+plain(99, ""), plain(15, der(3, pick("\x00", "\x02\x07", "\x00\x00\x80"))),
			plain(32, seq(seq(oid(1, 2))+seq(oid(1, 2)))), plain(36, seq(der(pick[byte](0x80, 0x81), pick("\xff", huge)))),
			plain(54, der(2, pick("\xff", huge))), plain(37, seq(oid(2, 5, 29, 37, 0), oid(1, 2, 1<<40))),
			plain(37, seq(oid(2, 16, 840, 1, 113730, 4, 1))), plain(1<<40, ""), plain(32, seq(seq(oid(1, 2, 1<<40)))),
			maybeCritical(31, seq(seq(der(0xa0, pick(der(0xa0, location), der(0xa1, seq(oid(2, 5, 4, 3), der(12, "a")))))))),
			// The issuer's location, address blocks, AS numbers, and the mark of a proxy certificate.
			seq(oid(1, 3, 6, 1, 5, 5, 7, 1, pick(1, 7, 8, 14)), pick("", der(1, "\xff")), der(4, pick("", seq(), seq(seq(oid(1, 2)))))))
	}
}

// Changes a bit of a certificate that has all known extensions, before it is signed.
func mutation(chain []draft) {
	at, location := rng.Intn(len(chain)), der(uri, "a://b.test")
	chain[at].mutate = true
	chain[at].extensions = plain(14, der(4, "a")) + plain(35, seq(der(0x80, "a"))) + plain(15, der(3, "\x02\x84")) +
		plain(17, seq(der(dns, "a.test"), der(mail, "x@test"), location)) + plain(30, seq(der(0xa0, seq(der(dns, "test"))))) +
		plain(31, seq(seq(der(0xa0, der(0xa0, location))))) + plain(32, seq(seq(oid(1, 2)))) + plain(54, der(2, "\x05")) +
		plain(33, seq(seq(oid(1, 2), oid(1, 3)))) + plain(36, seq(der(0x80, "\x09"))) + plain(37, seq(oid(2, 5, 29, 37, 0))) +
		seq(oid(1, 3, 6, 1, 5, 5, 7, 1, 1), der(4, seq(seq(oid(1, 2), location))))
	note("doubtful %d", at)
}

func (c draft) sign(issuer string, key *ecdsa.PrivateKey) []byte {
	signed := []byte(seq(c.version, c.serial, c.algorithm, issuer, seq(der(23, "200101000000Z"), c.notAfter), c.subject, c.key,
		der(0xa3, seq(c.basic, c.extensions))))
	if c.mutate {
		at, bit := rng.Intn(len(signed)), byte(1)<<rng.Intn(8)
		signed[at] ^= bit
		note("bit %x of the last byte in %x", bit, signed[max(0, at-12):at+1])
	}
	digest := sha256.Sum256(signed)
	return []byte(seq(string(signed), c.algorithm, der(3, "\x00", string(must(ecdsa.SignASN1(rand.Reader, key, digest[:]))))))
}

// The names include `number`, because a member keeps the previous layout's root if it cannot read this one.
func oddChain(number int, change func([]draft)) (presented, trusted [][]byte) {
	chain := make([]draft, unused+1)
	for at := range chain {
		chain[at] = draft{
			version: der(0xa0, der(2, "\x02")), serial: der(2, "\x01"), algorithm: seq(oid(1, 2, 840, 10045, 4, 3, 2)),
			subject: commonName(der(12, fmt.Sprint("n", number, "-", at))), notAfter: der(24, "20990101000000Z"),
			key: string(must(x509.MarshalPKIXPublicKey(&keys[at%len(keys)].PublicKey))), basic: plain(19, seq(der(1, "\xff"))),
		}
	}
	chain[leaf].basic = plain(19, seq())
	change(chain)
	for at, c := range chain {
		issuer := min(at+1, root)
		if signed := c.sign(chain[issuer].subject, keys[issuer]); at == root {
			trusted = append(trusted, signed)
		} else {
			presented = append(presented, signed)
		}
	}
	return
}
