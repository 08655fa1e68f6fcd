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
		l = &Lists{check: r.Check, missing: missingLists{optional: r.Check == CheckBestEffort}}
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
	var problems []error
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
			err := d.check(issuance{chain[i], issuer, anchor, cas})
			u, is := errors.AsType[*unknownStatus](err)
			if !is {
				if err != nil {
					return err
				}
				continue
			}
			if u.unverified { // it may hide a revocation, so report it even if the peer is accepted
				l.missing.add(u)
			}
			if !u.covered {
				known, unknown, problems = false, u, append(problems, u)
			}
		}
		accepted = accepted || known
	}
	if accepted {
		return nil
	}
	if l.check == CheckBestEffort {
		l.missing.add(problems...)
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

// signerOf finds the key that has signed a list. The issuer may use any of its keys (RFC 5280, section 6.3.3 f). The error says why the
// key that signed the certificate does not verify the list.
func (d *directories) signerOf(l *list, of issuance) (closest relation, err error) {
	if err = l.checkSigner(of.issuer); err == nil {
		return sameCA, nil
	}
	for _, key := range of.cas.otherKeys(of.issuer, of.anchor) {
		switch {
		case l.checkSigner(key.chain[0]) != nil:
		case d.revokesAny(key.chain):
			closest = max(closest, unrelated)
		default:
			closest = max(closest, key.relation)
		}
	}
	return closest, err
}

func (d *directories) revokesAny(chain []*x509.Certificate) bool {
	for i, issuer := range chain[1:] {
		if errors.Is(d.check(issuance{cert: chain[i], issuer: issuer}), errRevoked) {
			return true
		}
	}
	return false
}

// check returns nil if a current list shows that the certificate is not revoked, and the signers of all lists are known. An expired list
// still revokes, and so does a namesake's.
func (d *directories) check(of issuance) error {
	u := unknownStatus{issuance: of, reason: "is not in crl_sources; add it"}
	cert, known, suspected, unverified := of.cert, false, false, ""
	for _, l := range d.byIssuer[issuerKey(cert.Issuer)] {
		_, revoked := l.revoked[cert.SerialNumber.Text(16)]
		switch signer, err := d.signerOf(l, of); {
		case signer == unknownKey:
			suspected, unverified = suspected || revoked, fmt.Sprintf("from %s has no valid signature of that CA (%v); "+
				"add a current certificate of its signer to cacertfile, or remove the list if it is obsolete", l.ThisUpdate.UTC().Format(time.RFC3339), err)
		case signer == unrelated:
			u.ignored, u.reason = true, "has no valid signature of that CA, because its signer is revoked or has another root CA; replace it"
		case revoked:
			return fmt.Errorf("the certificate %q with serial number %X %w", cert.Subject, cert.SerialNumber, errRevoked)
		case signer == namesake:
			u.reason = "comes from another root CA of the same name, so it can only revoke; add a list that is signed with the certificate's own CA key"
		case !l.covers(cert):
			u.reason = "does not cover it; add the CA's complete list"
		case !l.NextUpdate.IsZero() && time.Now().After(l.NextUpdate):
			u.expired, u.reason = true, "expired at "+l.NextUpdate.UTC().Format(time.RFC3339)+"; renew it"
		default:
			known = true
		}
	}
	if unverified != "" {
		u.unverified, u.covered, u.reason = true, known && !suspected, unverified
	} else if known {
		return nil
	}
	return new(u)
}
