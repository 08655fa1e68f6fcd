package amqpclient

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/certs"
)

// tlsOptions are the query parameters of an amqps URI.
type tlsOptions struct {
	caCertFile, certFile, keyFile string
	keyPassword                   *string
	verify                        string
	serverName                    string // "disable" turns off SNI and the host name check
	wildcards                     bool
	chainMax                      int    // maximum length of a verified chain; 0: not set
	versionMin, versionMax        uint16 // 0: the default

	loaded *uriMaterial // the files' contents; if nil, config reads them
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

// config returns the TLS settings for host. The server is verified unless the URI or base
// disables verification. check, if not nil, replaces the VerifyConnection of base, with the URI's parameters applied to it.
func (o *tlsOptions) config(base *tls.Config, check *tlsfiles.PeerCheck, host string) (_ *tls.Config, err error) {
	files := o.loaded
	if files == nil {
		if files, err = o.files().load(nil); err != nil {
			return nil, err
		}
	}
	cfg := cmp.Or(base, &tls.Config{}).Clone()
	cfg.ServerName = cmp.Or(o.serverName, cfg.ServerName, host)
	cfg.MinVersion, cfg.MaxVersion = max(o.versionMin, cfg.MinVersion), cmp.Or(o.versionMax, cfg.MaxVersion)
	authorities := files.authorities
	if authorities != nil {
		cfg.RootCAs = authorities.Pool()
	}
	if check != nil {
		own := *check
		authorities = cmp.Or(authorities, own.Authorities)
		own.Authorities, own.Wildcards = authorities, own.Wildcards || o.wildcards
		if o.chainMax > 0 {
			own.Depth = new(o.chainMax - 2)
		}
		own.LimitVersions(cfg)
		cfg.VerifyConnection = own.Verify
	} else if o.chainMax > 0 {
		cfg.VerifyConnection = o.checkDepth // the URI's depth replaces the limit of base
	}
	if files.Pair != nil {
		cfg.Certificates, cfg.GetClientCertificate = []tls.Certificate{*files.Pair}, nil
	}
	if len(cfg.Certificates) == 1 { // the certificate can come from the URI and the CA file from the defaults, or the reverse
		cfg.Certificates = []tls.Certificate{authorities.CAs().Complete(cfg.Certificates[0])}
	}
	if o.verify != "" {
		cfg.InsecureSkipVerify = o.verify == "verify_none"
	}
	if cfg.ServerName == "disable" {
		cfg.ServerName = ""
	}
	return certs.ForHost(cfg, cfg.ServerName), nil
}

func (o *tlsOptions) checkDepth(s tls.ConnectionState) error {
	if len(s.VerifiedChains) > 0 && !slices.ContainsFunc(s.VerifiedChains, func(c []*x509.Certificate) bool { return len(c) <= o.chainMax }) {
		return fmt.Errorf("the server's certificate chain has more than %d intermediate certificates; raise depth", o.chainMax-2)
	}
	return nil
}
