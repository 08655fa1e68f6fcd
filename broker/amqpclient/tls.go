package amqpclient

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

const pemFileBytesMax = 4 << 20

// tlsOptions are the query parameters of an amqps URI.
type tlsOptions struct {
	given                         bool
	caCertFile, certFile, keyFile string
	keyPassword                   *string
	verify                        string
	serverName                    string // "disable" turns off SNI and the host name check
	chainMax                      int    // maximum length of a verified chain; 0: unlimited
}

func (o *tlsOptions) setParameter(key, value string) error {
	o.given = true
	switch key {
	case "cacertfile":
		o.caCertFile = value
	case "certfile":
		o.certFile = value
	case "keyfile":
		o.keyFile = value
	case "password":
		o.keyPassword = &value
	case "server_name_indication":
		o.serverName = value
	case "verify":
		o.verify = value
		if value != "verify_peer" && value != "verify_none" {
			return errors.New("verify must be verify_peer or verify_none")
		}
	case "fail_if_no_peer_cert": // has no effect, because a server without a certificate is always rejected
		if value != "true" && value != "false" {
			return errors.New("fail_if_no_peer_cert must be true or false")
		}
	case "depth":
		intermediates, err := parseNumber(key, value, 0, math.MaxUint8)
		o.chainMax = int(intermediates) + 2
		return err
	default:
		return errors.New("unknown query parameter; use heartbeat, connection_timeout, channel_max, frame_max, auth_mechanism, " +
			"cacertfile, certfile, keyfile, password, verify, server_name_indication, depth or fail_if_no_peer_cert")
	}
	return nil
}

func (o *tlsOptions) validate(secure bool) error {
	switch {
	case o.given && !secure:
		return errors.New("TLS parameters need the scheme amqps")
	case o.certFile == "" && (o.keyFile != "" || o.keyPassword != nil):
		return errors.New("keyfile and password need certfile")
	}
	return nil
}

// config reads the PEM files and returns the TLS settings for host. The server is verified unless the URI or base
// disables verification.
//
// Errors do not say whether a file is missing, unreadable or invalid. Otherwise a user without access to the node's
// file system could use URIs to probe it.
func (o *tlsOptions) config(base *tls.Config, host string) (*tls.Config, error) {
	cfg := cmp.Or(base, &tls.Config{}).Clone()
	cfg.ServerName = cmp.Or(o.serverName, cfg.ServerName, host)
	if o.caCertFile != "" {
		cfg.RootCAs = x509.NewCertPool()
		if pem, err := readPEMFile(o.caCertFile); err != nil || !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, errors.New("cannot load cacertfile; it must be a readable PEM file with CA certificates on every node")
		}
	}
	if o.certFile != "" {
		certificate, err := o.loadCertificate()
		if err != nil {
			return nil, errors.New("cannot load certfile and keyfile; they must be readable PEM files with a certificate " +
				"and its key on every node, and an encrypted key needs the parameter password")
		}
		cfg.Certificates, cfg.GetClientCertificate = []tls.Certificate{certificate}, nil
	}
	if o.verify != "" {
		cfg.InsecureSkipVerify = o.verify == "verify_none"
	}
	if cfg.ServerName == "disable" {
		cfg.ServerName = ""
	}
	if !cfg.InsecureSkipVerify && (cfg.ServerName == "" || o.chainMax > 0) {
		cfg.InsecureSkipVerify = true // verifyChain does the verification, because crypto/tls cannot limit chain length or skip only the name check
		cfg.VerifyConnection = func(s tls.ConnectionState) error { return o.verifyChain(cfg, s.PeerCertificates) }
	}
	return cfg, nil
}

func (o *tlsOptions) verifyChain(cfg *tls.Config, presented []*x509.Certificate) error {
	options := x509.VerifyOptions{Roots: cfg.RootCAs, DNSName: cfg.ServerName, Intermediates: x509.NewCertPool()}
	for _, c := range presented[1:] {
		options.Intermediates.AddCert(c)
	}
	chains, err := presented[0].Verify(options)
	if err == nil && o.chainMax > 0 && !slices.ContainsFunc(chains, func(c []*x509.Certificate) bool { return len(c) <= o.chainMax }) {
		return fmt.Errorf("the server's certificate chain has more than %d intermediate certificates; raise depth", o.chainMax-2)
	}
	return err
}

func (o *tlsOptions) loadCertificate() (tls.Certificate, error) {
	certificate, certErr := readPEMFile(o.certFile)
	key, keyErr := readPEMFile(cmp.Or(o.keyFile, o.certFile))
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tlsfiles.KeyPair(certificate, key, *cmp.Or(o.keyPassword, new("")))
}

// readPEMFile reads a certificate or key file. It rejects devices, pipes and zero-size files (as in /proc), where a read can block.
func readPEMFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return nil, cmp.Or(err, os.ErrInvalid)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, pemFileBytesMax))
	return tlsfiles.DecodeText(text), err
}
