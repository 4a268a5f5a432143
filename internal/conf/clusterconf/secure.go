package clusterconf

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"strings"
	"time"
)

const (
	administrator = "admin"
	// A new CA has to reach every client, so it outlives several server certificates.
	caYears     = 20
	serverYears = 5
	// clockSkew backdates certificates for hosts whose clock or time zone is wrong.
	clockSkew = 24 * time.Hour
)

const tlsText = `# TLS settings of clients: quorate --tls-config FILE, or java -Dtls.enable=true -Dtls.config.file=FILE
tls.test.mode.enable = false
tls.client.authServer = true
tls.client.trustCertPath = %s
`

// secure adds a new CA, credentials and client settings to the administrator's files, which will be in dir. It also returns the
// value of initAuthenticationUser.
func secure(admin files, cluster, dir string) (*authority, string, error) {
	ca, err := newAuthority(admin, cluster)
	if err != nil {
		return nil, "", err
	}
	password := rand.Text()
	admin[CredentialsFile] = fmt.Appendf(nil, "accessKey: %s\nsecretKey: '%s'\n", administrator, password)
	admin[TLSFile] = fmt.Appendf(nil, tlsText, propertyPath(dir, CAFile))
	user, err := json.Marshal(initialUser{administrator, password})
	return ca, string(user), err
}

// initialUser is the value of initAuthenticationUser.
type initialUser struct {
	Name     string `json:"username"`
	Password string `json:"password"`
}

// authority is the CA that signs the server certificates.
type authority struct {
	cert *x509.Certificate
	key  crypto.PrivateKey
	now  time.Time
}

func newAuthority(admin files, cluster string) (*authority, error) {
	key, keyText, err := newKey()
	if err != nil {
		return nil, err
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"Quorate"}, CommonName: fmt.Sprintf("%.60s CA", cluster)},
		NotBefore: now.Add(-clockSkew), NotAfter: now.AddDate(caYears, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	admin[CAFile], admin[caKeyFile] = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), keyText
	return loadAuthority(admin)
}

func loadAuthority(admin files) (*authority, error) {
	pair, err := tls.X509KeyPair(admin[CAFile], admin[caKeyFile])
	if err != nil {
		return nil, fmt.Errorf("%w: cannot sign certificates with %s and %s in %s/: %w; restore both files", ErrDir, CAFile, caKeyFile, AdminDir, err)
	}
	ca := &authority{cert: pair.Leaf, key: pair.PrivateKey, now: time.Now()}
	if ca.now.After(ca.cert.NotAfter) {
		return nil, fmt.Errorf("%w: %s/%s expired on %s; replace it and %s", ErrDir, AdminDir, CAFile, ca.cert.NotAfter.Format(time.DateOnly), caKeyFile)
	}
	return ca, nil
}

func (a *authority) serverExpiry() time.Time {
	if end := a.now.AddDate(serverYears, 0, 0); end.Before(a.cert.NotAfter) {
		return end.UTC().Truncate(time.Second)
	}
	return a.cert.NotAfter
}

// issue puts a certificate for the host and its proxy's remotingAccessAddr into the host's files. An existing private key is
// kept, so that a running server never reads a certificate with the wrong key.
func (a *authority) issue(f files, hostName string) error {
	public, err := serverKey(f)
	if err != nil {
		return err
	}
	proxy, err := f.settings(proxyFile)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: fmt.Sprintf("%.64s", hostName)},
		NotBefore: a.now.Add(-clockSkew), NotAfter: a.serverExpiry(), BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, name := range []string{hostName, hostOf(proxy["remotingAccessAddr"])} {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if name != "" {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, public, a.key)
	if err != nil {
		return fmt.Errorf("certificate of %s: %w", hostName, err)
	}
	f[certFile] = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return nil
}

// serverKey returns the public key of a host, and first adds a private key to its files if they have none.
func serverKey(f files) (crypto.PublicKey, error) {
	if f[certKeyFile] != nil {
		pair, err := tls.X509KeyPair(f[certFile], f[certKeyFile])
		if err != nil {
			return nil, fmt.Errorf("%w: %s and %s: %w; restore both files", ErrDir, certFile, certKeyFile, err)
		}
		return pair.Leaf.PublicKey, nil
	}
	key, text, err := newKey()
	if err != nil {
		return nil, err
	}
	f[certKeyFile] = text
	return key.Public(), nil
}

func newKey() (*ecdsa.PrivateKey, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// signedBy reports whether the first certificate of one PEM text was signed by the first of another.
func signedBy(certText, caText []byte) bool {
	var certs []*x509.Certificate
	for _, text := range [][]byte{certText, caText} {
		if block, _ := pem.Decode(text); block != nil {
			if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
				certs = append(certs, cert)
			}
		}
	}
	return len(certs) == 2 && certs[0].CheckSignatureFrom(certs[1]) == nil
}

// hostOf returns the canonical host of a HOST or HOST:PORT; "" if it is invalid.
func hostOf(address string) string {
	address = strings.TrimSpace(address)
	if name, _, err := net.SplitHostPort(address); err == nil {
		address = name
	}
	h, err := parseHost(address)
	if err != nil {
		return ""
	}
	return h.name
}
