// Writes seeded certificate layouts for interop_chains.py, and prints Go's verdict on each as a client's and as a server's chain.
// usage: go run chain_layouts.go FOLDER SEED COUNT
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

func issue(subject, issuer entity, isCA bool) *x509.Certificate {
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
	return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, c, parent, &subject.key.PublicKey, issuer.key))))
}

func save(path string, certificates []*x509.Certificate, key *ecdsa.PrivateKey) *x509.CertPool {
	pool := x509.NewCertPool()
	var text []byte
	for _, c := range certificates {
		pool.AddCert(c)
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	if key != nil {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})...)
	}
	must(0, os.WriteFile(path, text, 0o600))
	return pool
}

func main() {
	rng = seeded.New(seeded.NewSource(int64(must(strconv.Atoi(os.Args[2])))))
	var keys [4]*ecdsa.PrivateKey
	for i := range keys {
		keys[i] = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	}
	for n := range must(strconv.Atoi(os.Args[3])) {
		// So few names and keys that renewals, namesakes and cross-signatures are common.
		var authorities []entity
		for range 3 {
			authorities = append(authorities, entity{pick("ca", "CA", "sub"), pick(keys[1:]...)})
		}
		presented := []*x509.Certificate{issue(entity{pick("leaf", "ca"), keys[0]}, pick(authorities...), false)}
		for range rng.Intn(6) {
			presented = append(presented, issue(pick(authorities...), pick(authorities...), true))
		}
		var trusted []*x509.Certificate
		for range 1 + rng.Intn(3) {
			root := pick(authorities...)
			trusted = append(trusted, pick(issue(root, root, true), issue(root, pick(authorities...), true)))
		}
		if rng.Intn(10) == 0 {
			trusted = append(trusted, pick(presented...))
		}
		stem := fmt.Sprintf("%s/%d", os.Args[1], n)
		options := x509.VerifyOptions{Roots: save(stem+".ca", trusted, nil), Intermediates: save(stem+".pem", presented, keys[0])}
		_, asServer := presented[0].Verify(options)
		options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		_, asClient := presented[0].Verify(options)
		fmt.Println(stem, asClient == nil, asServer == nil, asClient)
	}
}
