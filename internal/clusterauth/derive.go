package clusterauth

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"
)

// HKDF labels. They are part of the format.
const (
	identityLabel = "quorate cluster identity v1"
	purposeLabel  = "quorate cluster key v1: "
)

// Keys derives a 32-byte key for purpose from each key of the key file, current first. It returns nil without a key file.
func (c *Credentials) Keys(purpose string) [][]byte {
	if c == nil {
		return nil
	}
	var keys [][]byte
	for _, secret := range c.secrets {
		key, err := hkdf.Expand(sha256.New, secret, purposeLabel+purpose, sha256.Size)
		if err != nil {
			panic(err) //nolint:forbidigo // only lengths can be refused, and they are constant
		}
		keys = append(keys, key)
	}
	return keys
}

// Certificate derives an Ed25519 key pair from a shared key, and wraps it in a self-signed certificate that never expires.
func Certificate(key []byte, label string) (tls.Certificate, error) {
	seed, err := hkdf.Key(sha256.New, key, nil, label, ed25519.SeedSize)
	if err != nil {
		return tls.Certificate{}, err
	}
	private := ed25519.NewKeyFromSeed(seed)
	name := fmt.Sprintf("%.8x.quorate.invalid", private.Public())
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}, err
}

// SameKey reports whether peer has the public key of one of the derived certificates. TLS proves that it has the private key.
func SameKey(peer *x509.Certificate, derived ...tls.Certificate) bool {
	public, ok := peer.PublicKey.(ed25519.PublicKey)
	return ok && slices.ContainsFunc(derived, func(c tls.Certificate) bool { return public.Equal(c.Leaf.PublicKey) })
}

func fromKeys(mode Mode, keys []string) (*Credentials, error) {
	c := &Credentials{mode: mode}
	var certs []tls.Certificate
	names := x509.NewCertPool()
	for _, key := range keys {
		secret, err := hkdf.Extract(sha256.New, []byte(key), nil)
		if err != nil {
			return nil, fmt.Errorf("derive keys: %w", err)
		}
		cert, err := Certificate([]byte(key), identityLabel)
		if err != nil {
			return nil, fmt.Errorf("derive certificate: %w", err)
		}
		c.secrets, certs = append(c.secrets, secret), append(certs, cert)
		names.AddCert(cert.Leaf)
	}
	// During a rotation, the server name and the list of acceptable issuers make each side present a key that the other has.
	c.identity = func() *tls.Config {
		return &tls.Config{Certificates: certs, ServerName: certs[0].Leaf.DNSNames[0], ClientCAs: names}
	}
	c.verify = func(chain []*x509.Certificate, _ x509.ExtKeyUsage) error {
		if !SameKey(chain[0], certs...) {
			return errors.New("it has a different cluster key; use the same key file on both sides")
		}
		return nil
	}
	return c, nil
}
