package health

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The kinds of Problem of certificates. None changes the state of a node, because connections that are open keep working.
const (
	CertificateExpiring     = "certificate_expiring"
	CertificateExpired      = "certificate_expired"
	CertificateNotYetValid  = "certificate_not_yet_valid"
	CertificateReloadFailed = "certificate_reload_failing"
	RevocationListExpiring  = "revocation_list_expiring"
	RevocationListExpired   = "revocation_list_expired"
	RevocationListMissing   = "revocation_list_missing"
	RevocationListUnused    = "revocation_list_unused"
)

// CertificateKinds returns the kinds of CertificateProblem, the most urgent first.
func CertificateKinds() []string {
	return []string{
		CertificateExpired, CertificateNotYetValid, RevocationListExpired, RevocationListMissing,
		CertificateReloadFailed, RevocationListUnused, RevocationListExpiring, CertificateExpiring,
	}
}

// DefaultExpiryWarning is two days less than the time at which certbot and cert-manager renew a certificate of 90 days.
const DefaultExpiryWarning = 28 * 24 * time.Hour

// CertificateProblem is a node's report on a certificate or revocation list in use. Nodes exchange it as JSON.
type CertificateProblem struct {
	Kind    string   `json:"kind"`
	File    string   `json:"file"`
	Uses    []string `json:"uses"`
	Subject string   `json:"subject,omitempty"`
	At      int64    `json:"at,omitempty"`    // when its validity ends or begins, in Unix seconds
	Error   string   `json:"error,omitempty"` // why the reload fails, or which list is missing or unused
}

// String describes the problem for an operator.
func (p CertificateProblem) String() string {
	verb := "expires at"
	switch p.Kind {
	case CertificateExpired, RevocationListExpired:
		verb = "expired at"
	case CertificateNotYetValid:
		verb = "is valid only from"
	}
	detail := strings.ReplaceAll(p.Error, "\n", "; ")
	if detail == "" {
		detail = fmt.Sprintf("%q %s %s UTC", p.Subject, verb, time.Unix(p.At, 0).UTC().Format(time.DateTime))
	}
	if p.Kind == RevocationListExpired || p.Kind == RevocationListExpiring {
		detail = "the revocation list of " + detail
	}
	return fmt.Sprintf("%s, used by %s: %s", p.File, strings.Join(p.Uses, ", "), detail)
}

// Validity is the period in which a certificate or revocation list is valid.
type Validity struct{ NotBefore, NotAfter time.Time }

// OfCertificate returns the kind of a certificate's problem, or "", and the time that it refers to.
func (v Validity) OfCertificate(now time.Time, warning time.Duration) (kind string, at time.Time) {
	switch {
	case now.Before(v.NotBefore):
		return CertificateNotYetValid, v.NotBefore
	case now.After(v.NotAfter):
		kind = CertificateExpired
	case v.NotAfter.Sub(now) < warning:
		kind = CertificateExpiring
	}
	return kind, v.NotAfter
}

// OfList is like OfCertificate. Most revocation lists last only days, so the warning is limited to the last tenth of their validity.
func (v Validity) OfList(now time.Time, warning time.Duration) (kind string, at time.Time) {
	switch {
	case now.After(v.NotAfter):
		kind = RevocationListExpired
	case v.NotAfter.Sub(now) < min(warning, v.NotAfter.Sub(v.NotBefore)/10):
		kind = RevocationListExpiring
	}
	return kind, v.NotAfter
}

var certificatePredicates = map[string]string{
	CertificateExpiring:     "uses a certificate that expires soon",
	CertificateExpired:      "uses a certificate that has expired",
	CertificateNotYetValid:  "uses a certificate that is not valid yet",
	CertificateReloadFailed: "cannot reload a certificate, key or revocation list",
	RevocationListExpiring:  "uses a certificate revocation list that expires soon",
	RevocationListExpired:   "uses a certificate revocation list that has expired",
	RevocationListMissing:   "cannot check certificates because it lacks a revocation list",
	RevocationListUnused:    "has loaded a certificate revocation list that it cannot use",
}

// certificateProblems returns one problem per kind.
func certificateProblems(node string, r *Report) (found []Problem) {
	for _, kind := range CertificateKinds() {
		if slices.ContainsFunc(r.Certificates, func(p CertificateProblem) bool { return p.Kind == kind }) {
			found = append(found, Problem{Kind: kind, Node: node, Summary: "Node " + node + " " + certificatePredicates[kind]})
		}
	}
	return found
}
