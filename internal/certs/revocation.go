package certs

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// CRLCheck is RabbitMQ's option crl_check.
type CRLCheck uint8

// The values of crl_check.
const (
	CheckNone       CRLCheck = iota // false
	CheckBestEffort                 // best_effort: the whole chain, but an unknown status passes
	CheckPeer                       // peer: only the peer's own certificate
	CheckChain                      // true: the whole chain
)

// Revocation holds the settings for revocation lists.
type Revocation struct {
	Check CRLCheck
	Dirs  string // one directory per line, so that the settings stay comparable
}

// Lists checks certificates against revocation lists. They are reloaded apart from the certificates, so that a failed renewal does not
// hold up a revocation. A nil Lists accepts every certificate.
type Lists struct {
	check   CRLCheck
	source  *Source[directories]
	missing missingLists
}

const noLists = "there is no revocation list, so every peer's certificate is refused"

// Open reads the lists. It returns nil if the check is off.
func (r Revocation) Open(logger *slog.Logger) (l *Lists, err error) {
	if r.Check != CheckNone {
		l = &Lists{check: r.Check}
		load := func(previous *directories) (*directories, error) { return r.load(previous, logger) }
		if l.source, err = Open(Files{Dirs: strings.Split(r.Dirs, "\n")}, logger, load); err != nil {
			return nil, fmt.Errorf("TLS: read the revocation lists in crl_sources: %w", err)
		}
	}
	return l, nil
}

func (r Revocation) load(previous *directories, logger *slog.Logger) (*directories, error) {
	if r.Dirs == "" {
		return nil, errors.New("crl_check needs a directory")
	}
	d, err := readDirectories(strings.Split(r.Dirs, "\n"), cmp.Or(previous, new(directories)).byFile)
	switch {
	case err != nil && previous == nil:
		return nil, err
	case logger != nil && previous != nil && d.refusesAll(r.Check) && !previous.refusesAll(r.Check):
		logger.Error(noLists, "directory", r.Dirs)
	}
	return d, err
}

// Refresh implements Holder.
func (l *Lists) Refresh() {
	if l != nil {
		l.source.Refresh()
	}
}

// Status implements Holder.
func (l *Lists) Status() []Status {
	if l == nil {
		return nil
	}
	status, d := l.source.Status(), l.source.last.Load().contents
	if status[0].Missing = l.missing.from(d); d.refusesAll(l.check) {
		status[0].Missing = []string{noLists}
	}
	return status
}

// ForgetRefusals stops reporting missing lists until a peer is refused again. Call it when the trusted CAs may have changed.
func (l *Lists) ForgetRefusals() {
	if l != nil {
		l.missing.clear()
	}
}

func (d *directories) refusesAll(check CRLCheck) bool {
	return len(d.byIssuer) == 0 && check != CheckBestEffort
}

var errRevoked = errors.New("is revoked")

// Check takes the verified chains of a peer, and the CA file. No chain may have a revoked certificate, and the status of one must be known.
func (l *Lists) Check(chains [][]*x509.Certificate, cas *CAs) (unknown error) {
	if l == nil {
		return nil
	}
	d, accepted := l.source.Current(), false
	var ineffective error
	for _, chain := range chains {
		anchor := chain[len(chain)-1]
		if len(chain) == 1 { // the peer's own certificate is trusted, so only a list that it has signed can be verified
			chain = []*x509.Certificate{chain[0], chain[0]}
		}
		if l.check == CheckPeer {
			chain = chain[:2]
		}
		known := true
		for i, issuer := range chain[1:] {
			if err := d.check(issuance{chain[i], issuer, anchor, cas}); errors.Is(err, errRevoked) {
				return err
			} else if err != nil {
				known, unknown = false, err
				if u, is := errors.AsType[*unknownStatus](err); is && u.unverified {
					ineffective = err
				}
			}
		}
		accepted = accepted || known
	}
	if accepted {
		return nil
	}
	if l.check == CheckBestEffort { // a list may be absent, but the operator relies on one that is there
		l.missing.add(ineffective)
		return nil
	}
	l.missing.add(unknown)
	return unknown
}

// issuance is one link of a verified chain.
type issuance struct {
	cert, issuer *x509.Certificate
	anchor       *x509.Certificate // the end of the chain
	cas          *CAs
}

// checkSigner returns nil if the issuer has signed the list with any of its keys (RFC 5280, section 6.3.3 f).
func (d *directories) checkSigner(l *list, of issuance) error {
	err := l.checkSigner(of.issuer)
	if err == nil {
		return nil
	}
	for _, path := range of.cas.otherKeys(of.issuer, of.anchor) {
		if l.checkSigner(path[0]) == nil && !d.revokesAny(path) {
			return nil
		}
	}
	return err
}

func (d *directories) revokesAny(chain []*x509.Certificate) bool {
	for i, issuer := range chain[1:] {
		if errors.Is(d.check(issuance{cert: chain[i], issuer: issuer}), errRevoked) {
			return true
		}
	}
	return false
}

// check returns nil if a current list shows that the certificate is not revoked. An expired list still revokes.
func (d *directories) check(of issuance) error {
	cert, known, expired, unverified, reason := of.cert, false, false, false, "is not in crl_sources; add it"
	for _, l := range d.byIssuer[issuerKey(cert.Issuer)] {
		_, revoked := l.revoked[cert.SerialNumber.Text(16)]
		switch err := d.checkSigner(l, of); {
		case err != nil:
			unverified, reason = true, fmt.Sprintf("has no valid signature of that CA (%v); replace it, or add the CA's new certificate to cacertfile", err)
		case revoked:
			return fmt.Errorf("the certificate %q with serial number %X %w", cert.Subject, cert.SerialNumber, errRevoked)
		case !l.covers(cert):
			reason = "does not cover it; add the CA's complete list"
		case !l.NextUpdate.IsZero() && time.Now().After(l.NextUpdate):
			expired, reason = true, "expired at "+l.NextUpdate.UTC().Format(time.RFC3339)+"; renew it"
		default:
			known = true
		}
	}
	if known {
		return nil
	}
	return &unknownStatus{of, reason, expired, unverified}
}
