package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

// Files names the PEM files of an operator-provided node certificate. The certificate must list the node's name as a DNS name and must
// allow both server and client authentication. The CA must have signed the certificates of all nodes.
type Files struct {
	Cert, Key, CA string
	Logger        *slog.Logger // default slog.Default()
}

// reloadInterval is the minimum time between checks for changed files.
const reloadInterval = 10 * time.Second

// ownFiles holds operator-provided certificates. It checks the files for changes during handshakes, so a renewed certificate takes effect
// without a restart.
type ownFiles struct {
	files     Files
	current   atomic.Pointer[credentials]
	nextCheck atomic.Int64 // when to next check the files, in Unix nanoseconds; only the goroutine that advances it runs the check
}

// credentials holds this node's certificate and the CAs for verifying peers.
type credentials struct {
	cert  *tls.Certificate
	roots *x509.CertPool
	stamp fileStamp // identifies the version of the source files
}

// fileStamp identifies a version of the certificate, key and CA files. It changes when any of the files is modified.
type fileStamp [3]struct {
	modified time.Time
	bytes    int64
}

// WithFiles returns Keys that use operator-provided certificates between nodes, instead of certificates derived from the secret. Gossip is
// still encrypted with the secret.
func (k *Keys) WithFiles(files Files) (*Keys, error) {
	if files.Cert == "" || files.Key == "" || files.CA == "" {
		return nil, errors.New("--cluster-cert, --cluster-key and --cluster-ca must be set together")
	}
	if files.Logger == nil {
		files.Logger = slog.Default()
	}
	pair, err := files.load()
	if err != nil {
		return nil, err
	}
	own := &ownFiles{files: files}
	own.current.Store(pair)
	own.nextCheck.Store(time.Now().Add(reloadInterval).UnixNano())
	return &Keys{gossip: k.gossip, caKey: k.caKey, ca: k.ca, own: own, secondary: k.secondary}, nil
}

// latest returns the newest valid credentials. It keeps the previous credentials if the files are unreadable or do not match each other, as
// can happen during a renewal.
func (o *ownFiles) latest() *credentials {
	pair := o.current.Load()
	now, next := time.Now(), o.nextCheck.Load()
	if now.UnixNano() < next {
		return pair
	}
	if !o.nextCheck.CompareAndSwap(next, now.Add(reloadInterval).UnixNano()) {
		return pair
	}
	stamp, err := o.files.stamp()
	if err == nil && stamp == pair.stamp {
		return pair
	}
	renewed, err := o.files.load()
	if err != nil {
		o.files.Logger.Warn("cannot load the renewed node certificate; still using the previous one", "error", err)
		return pair
	}
	o.current.Store(renewed)
	o.files.Logger.Info("node certificate renewed", "file", o.files.Cert, "valid_until", renewed.cert.Leaf.NotAfter)
	return renewed
}

// load reads the certificate, key and CA files. It notes their version first, so that a change during the read triggers another load.
func (f Files) load() (*credentials, error) {
	stamp, err := f.stamp()
	if err != nil {
		return nil, err
	}
	cert, err := tlsfiles.LoadKeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("read node certificate %s with key %s: %w", f.Cert, f.Key, err)
	}
	pem, err := tlsfiles.ReadText(f.CA)
	if err != nil {
		return nil, fmt.Errorf("read CA certificate: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("read CA certificate: %s contains no PEM certificate", f.CA)
	}
	if err := usable(&cert, roots); err != nil {
		return nil, fmt.Errorf("node certificate %s: %w", f.Cert, err)
	}
	return &credentials{cert: &cert, roots: roots, stamp: stamp}, nil
}

// usable verifies the certificate as a peer would, so that problems are reported at startup.
func usable(cert *tls.Certificate, roots *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, der := range cert.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("parse the certificate chain: %w", err)
		}
		intermediates.AddCert(c)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		_, err := cert.Leaf.Verify(x509.VerifyOptions{
			Roots:         roots,
			Intermediates: intermediates,
			KeyUsages:     []x509.ExtKeyUsage{usage},
		})
		if err != nil {
			return fmt.Errorf("not valid for inter-node TLS (it must be signed by the configured CA and allow both server and client authentication): %w", err)
		}
	}
	return nil
}

func (f Files) stamp() (fileStamp, error) {
	var stamp fileStamp
	for i, name := range []string{f.Cert, f.Key, f.CA} {
		info, err := os.Stat(name)
		if err != nil {
			return stamp, fmt.Errorf("read the inter-node TLS files: %w", err)
		}
		stamp[i].modified, stamp[i].bytes = info.ModTime(), info.Size()
	}
	return stamp, nil
}
