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
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

const pemFileBytesMax = 4 << 20

// tlsOptions are the query parameters of an amqps URI.
type tlsOptions struct {
	caCertFile, certFile, keyFile string
	keyPassword                   *string
	verify                        string
	serverName                    string // "disable" turns off SNI and the host name check
	wildcards                     bool
	chainMax                      int    // maximum length of a verified chain; 0: not set
	versionMin, versionMax        uint16 // 0: the default
}

func (p *uriParser) setTLSParameter(q parameter) error {
	o, value := &p.tls, q.value
	switch q.key {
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
		intermediates, err := p.integer(q)
		o.chainMax = int(p.clamp(q, intermediates, 0, math.MaxUint8)) + 2
		return err
	case "customize_hostname_check":
		o.wildcards = true
		if value != "https" {
			return errors.New("customize_hostname_check must be https")
		}
	case "versions":
		return o.setVersions(value)
	}
	return nil
}

func (o *tlsOptions) setVersions(list string) error {
	var versions []uint16
	for name := range strings.SplitSeq(list, ",") {
		switch strings.TrimSpace(name) {
		case "tlsv1.2":
			versions = append(versions, tls.VersionTLS12)
		case "tlsv1.3":
			versions = append(versions, tls.VersionTLS13)
		case "tlsv1", "tlsv1.1": // never offered, which only narrows the list
		default:
			return errors.New("versions must be a list of TLS versions, such as tlsv1.2,tlsv1.3")
		}
	}
	if len(versions) == 0 {
		return errors.New("versions must include tlsv1.2 or tlsv1.3, because older versions are not supported")
	}
	o.versionMin, o.versionMax = slices.Min(versions), slices.Max(versions)
	return nil
}

// config reads the PEM files and returns the TLS settings for host. The server is verified unless the URI or base
// disables verification. check, if not nil, replaces the VerifyConnection of base, with the URI's parameters applied to it.
//
// Errors do not say whether a file is missing, unreadable or invalid. Otherwise a user without access to the node's
// file system could use URIs to probe it.
func (o *tlsOptions) config(base *tls.Config, check *tlsfiles.PeerCheck, host string) (*tls.Config, error) {
	cfg := cmp.Or(base, &tls.Config{}).Clone()
	cfg.ServerName = cmp.Or(o.serverName, cfg.ServerName, host)
	cfg.MinVersion, cfg.MaxVersion = max(o.versionMin, cfg.MinVersion), cmp.Or(o.versionMax, cfg.MaxVersion)
	var authorities *tlsfiles.Authorities
	if o.caCertFile != "" {
		pem, err := readPEMFile(o.caCertFile)
		if authorities = tlsfiles.ParseAuthorities(pem); err != nil || authorities == nil {
			return nil, errors.New("cannot load cacertfile; it must be a readable PEM file with CA certificates on every node")
		}
		cfg.RootCAs = authorities.Pool()
	}
	if check != nil {
		own := *check
		own.Authorities, own.Wildcards = cmp.Or(authorities, own.Authorities), own.Wildcards || o.wildcards
		if o.chainMax > 0 {
			own.Depth = new(o.chainMax - 2)
		}
		own.LimitVersions(cfg)
		cfg.VerifyConnection = own.Verify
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
		baseCheck := cfg.VerifyConnection
		cfg.VerifyConnection = func(s tls.ConnectionState) (err error) {
			s.VerifiedChains, err = o.verifyChain(cfg, s.PeerCertificates)
			if err != nil || baseCheck == nil || (check == nil && o.chainMax > 0) { // the URI's depth replaces the limit of base
				return err
			}
			return baseCheck(s)
		}
	}
	return cfg, nil
}

func (o *tlsOptions) verifyChain(cfg *tls.Config, presented []*x509.Certificate) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: cfg.RootCAs, DNSName: cfg.ServerName, Intermediates: x509.NewCertPool()}
	for _, c := range presented[1:] {
		options.Intermediates.AddCert(c)
	}
	chains, err := presented[0].Verify(options)
	if err == nil && o.chainMax > 0 && !slices.ContainsFunc(chains, func(c []*x509.Certificate) bool { return len(c) <= o.chainMax }) {
		return nil, fmt.Errorf("the server's certificate chain has more than %d intermediate certificates; raise depth", o.chainMax-2)
	}
	return chains, err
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
