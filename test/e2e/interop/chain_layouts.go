// Writes seeded certificate layouts for interop_chains.py, and prints Go's verdict on each as a client's and as a server's chain.
// usage: go run chain_layouts.go chain_oddities.go FOLDER SEED COUNT graphs|names|policies|fields|mutations
package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"math/big"
	seeded "math/rand"
	"net"
	"net/url"
	"os"
	"strconv"
	"time"
)

var rng *seeded.Rand
var keys [4]*ecdsa.PrivateKey // The first is the leaf's.

type entity struct {
	name string
	key  *ecdsa.PrivateKey
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func pick[T any](options ...T) T { return options[rng.Intn(len(options))] }

func extension(id int, critical bool, value ...byte) pkix.Extension {
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, id}, Critical: critical, Value: value}
}

func vary(c *x509.Certificate) {
	_, network, _ := net.ParseCIDR(pick("127.0.0.0/8", "10.0.0.0/8"))
	domain := []string{pick("example", "a.example", ".example", "other")}
	switch rng.Intn(48) {
	case 0:
		c.NotAfter = time.Now().Add(-time.Hour)
	case 1:
		c.NotBefore = time.Now().Add(time.Hour)
	case 2:
		c.KeyUsage = pick(x509.KeyUsageDigitalSignature, x509.KeyUsageDigitalSignature|x509.KeyUsageCertSign)
	case 3, 4:
		c.ExtKeyUsage = []x509.ExtKeyUsage{pick(x509.ExtKeyUsageAny, x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth)}
	case 5:
		c.IsCA, c.BasicConstraintsValid, c.MaxPathLen = !c.IsCA, pick(true, false), -1
	case 6, 7:
		if c.IsCA {
			c.MaxPathLen, c.MaxPathLenZero = rng.Intn(2), true
		}
	case 8, 9:
		*pick(&c.PermittedDNSDomains, &c.ExcludedDNSDomains) = domain
	case 10:
		*pick(&c.PermittedURIDomains, &c.ExcludedURIDomains, &c.PermittedEmailAddresses, &c.ExcludedEmailAddresses) = domain
	case 11:
		*pick(&c.PermittedIPRanges, &c.ExcludedIPRanges) = []*net.IPNet{network}
	case 12:
		c.ExtraExtensions = []pkix.Extension{extension(99, pick(true, false), 5, 0)}
	case 13, 14, 15: // The issuer is named by a serial number.
		c.ExtraExtensions = []pkix.Extension{extension(35, false, 0x30, 3, 0x82, 1, 7)}
	case 16: // An explicit policy is required.
		c.ExtraExtensions = []pkix.Extension{extension(36, true, 0x30, 3, 0x80, 1, byte(rng.Intn(3)))}
	case 17:
		c.SignatureAlgorithm = pick(x509.ECDSAWithSHA1, x509.ECDSAWithSHA384)
	}
}

func issue(subject, issuer entity, isCA bool) []byte {
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1 + rng.Int63n(1000)), Subject: pkix.Name{CommonName: subject.name},
		NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(2 * time.Hour),
		IsCA: isCA, BasicConstraintsValid: true, SubjectKeyId: pick(nil, []byte{1}, []byte{2}),
	}
	if !isCA {
		c.IPAddresses, c.DNSNames = []net.IP{{127, 0, 0, 1}}, pick(nil, []string{"a.example"}, []string{"*.example"})
		c.URIs, c.EmailAddresses = []*url.URL{{Scheme: "spiffe", Host: "a.example"}}, []string{"x@a.example"}
	}
	vary(c)
	vary(c)
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer.name}, SubjectKeyId: pick(nil, []byte{1}, []byte{2})}
	return must(x509.CreateCertificate(rand.Reader, c, parent, &subject.key.PublicKey, issuer.key))
}

func save(path string, certificates [][]byte, key *ecdsa.PrivateKey) {
	var text []byte
	for _, c := range certificates {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c})...)
	}
	if key != nil {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
	}
	must(0, os.WriteFile(path, text, 0o600))
}

func graph() (presented, trusted [][]byte) {
	// So few names and keys that renewals, namesakes and cross-signatures are common.
	var authorities []entity
	for range 3 {
		authorities = append(authorities, entity{pick("ca", "CA", "sub"), pick(keys[1:]...)})
	}
	presented = [][]byte{issue(entity{pick("leaf", "ca"), keys[0]}, pick(authorities...), false)}
	for range rng.Intn(6) {
		presented = append(presented, issue(pick(authorities...), pick(authorities...), true))
	}
	for range 1 + rng.Intn(3) {
		root := pick(authorities...)
		trusted = append(trusted, pick(issue(root, root, true), issue(root, pick(authorities...), true)))
	}
	if rng.Intn(10) == 0 {
		trusted = append(trusted, pick(presented...))
	}
	return
}

// A handshake fails if any presented certificate cannot be parsed.
func verdict(presented, trusted [][]byte, usage x509.ExtKeyUsage) error {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for pool, all := range map[*x509.CertPool][][]byte{options.Roots: trusted, options.Intermediates: presented} {
		for _, encoded := range all {
			c, err := x509.ParseCertificate(encoded)
			if err != nil {
				return err
			}
			pool.AddCert(c)
		}
	}
	_, err := must(x509.ParseCertificate(presented[0])).Verify(options)
	return err
}

func main() {
	rng = seeded.New(seeded.NewSource(int64(must(strconv.Atoi(os.Args[2])))))
	for i := range keys {
		keys[i] = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	}
	for n := range must(strconv.Atoi(os.Args[3])) {
		var presented, trusted [][]byte
		notes = nil
		if family := os.Args[4]; family == "graphs" {
			presented, trusted = graph()
		} else {
			presented, trusted = oddChain(n, oddities[family])
		}
		stem := fmt.Sprintf("%s/%d", os.Args[1], n)
		save(stem+".ca", trusted, nil)
		save(stem+".pem", presented, keys[0])
		asClient := verdict(presented, trusted, x509.ExtKeyUsageClientAuth)
		asServer := verdict(presented, trusted, x509.ExtKeyUsageServerAuth)
		fmt.Printf("%s %t %t %s %+q\n", stem, asClient == nil, asServer == nil, notes, fmt.Sprint(asClient))
	}
}
