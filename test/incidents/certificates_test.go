//go:build long

package incidents

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/test/internal/wait"
)

const (
	shortValidity = 30 * time.Second // enough to start the cluster
	longValidity  = 365 * 24 * time.Hour
)

// certificates holds a certificate for each node. They expire soon, unless they are renewed.
type certificates struct {
	t      *testing.T
	ca     *tlstest.CA
	dir    string
	expiry time.Time
}

func newCertificates(t *testing.T) *certificates {
	c := &certificates{t: t, ca: tlstest.NewCA(t), dir: t.TempDir()}
	must(t, c.issue(shortValidity))
	return c
}

func (c *certificates) files(node int) tlsfiles.Files {
	base := filepath.Join(c.dir, fmt.Sprint("n", node))
	return tlsfiles.Files{Cert: base + ".crt", Key: base + ".key", CA: base + ".ca"}
}

func (c *certificates) awaitExpiry() error { return wait.Sleep(c.t.Context(), time.Until(c.expiry)) }

func (c *certificates) renew() error { return c.issue(longValidity) }

func (c *certificates) issue(validity time.Duration) error {
	write := func(file, kind string, der []byte) error {
		return os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	c.expiry = time.Now().Add(validity)
	for node := 1; node <= nodeCount; node++ {
		name, files := fmt.Sprint("n", node), c.files(node)
		pair := c.ca.Sign(c.t, name, func(cert *x509.Certificate) { cert.DNSNames, cert.NotAfter = []string{name}, c.expiry })
		key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
		if err != nil {
			return err
		}
		err = errors.Join(write(files.Key, "PRIVATE KEY", key), write(files.Cert, "CERTIFICATE", pair.Leaf.Raw), write(files.CA, "CERTIFICATE", c.ca.Cert.Raw))
		if err != nil {
			return err
		}
	}
	return nil
}
