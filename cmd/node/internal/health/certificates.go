package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/metrics"
	"github.com/warrenmq/warren/internal/certs"
	model "github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/xslices"
)

// problemsPerKindMax limits the size of a node's report. Further problems of a kind appear when the first ones are resolved.
const problemsPerKindMax = 20

// Certificates reports on the certificates that a node uses.
type Certificates struct {
	InUse   certs.Holder
	Warning time.Duration // how long before its expiry a certificate is a problem; 0 selects the default
}

// current reloads changed files first, so that a check right after a renewal sees it.
func (c Certificates) current() []certs.Status {
	c.InUse.Refresh()
	return c.InUse.Status()
}

// problems reports each problem once, with all uses that it affects. It also returns their number by kind.
func (c Certificates) problems() (found []model.CertificateProblem, counts map[string]int) {
	counts = make(map[string]int)
	add := func(use string, p model.CertificateProblem) {
		i := slices.IndexFunc(found, func(q model.CertificateProblem) bool {
			return q.Kind == p.Kind && q.File == p.File && q.Subject == p.Subject && q.At == p.At && q.Error == p.Error
		})
		switch {
		case i >= 0 && !slices.Contains(found[i].Uses, use):
			found[i].Uses = append(found[i].Uses, use)
		case i < 0 && counts[p.Kind] < problemsPerKindMax:
			p.Uses = []string{use}
			found = append(found, p)
			counts[p.Kind]++
		}
	}
	for _, s := range c.InUse.Status() {
		if s.Error != "" {
			add(s.Use, model.CertificateProblem{Kind: model.CertificateReloadFailed, File: s.Name(), Error: s.Error})
		}
		for _, text := range s.Missing {
			add(s.Use, model.CertificateProblem{Kind: model.RevocationListMissing, File: s.Name(), Error: text})
		}
		for _, text := range s.Unused {
			add(s.Use, model.CertificateProblem{Kind: model.RevocationListUnused, File: s.Name(), Error: text})
		}
		for _, item := range s.Items {
			if kind, at := c.assess(&item); kind != "" {
				add(s.Use, model.CertificateProblem{Kind: kind, File: item.File, Subject: item.Subject, At: at.Unix()})
			}
		}
	}
	return found, counts
}

// Warnings describes the problems. It returns nil if there are none.
func (c Certificates) Warnings() []string {
	found, _ := c.problems()
	return append([]string(nil), xslices.Map(found, model.CertificateProblem.String)...)
}

func (c Certificates) assess(item *certs.Item) (kind string, at time.Time) {
	validity, warning := model.Validity{NotBefore: item.NotBefore, NotAfter: item.NotAfter}, cmp.Or(c.Warning, model.DefaultExpiryWarning)
	switch {
	case item.Idle:
		return "", at
	case item.Kind == certs.RevocationList:
		return validity.OfList(time.Now(), warning)
	}
	return validity.OfCertificate(time.Now(), warning)
}

// Collect adds the metrics.
func (c Certificates) Collect(f *metrics.Families) {
	_, counts := c.problems()
	for _, kind := range model.CertificateKinds() {
		f.Gauge("warren_certificate_problems", "Certificates and revocation lists in use that have this kind of finding, up to 20", float64(counts[kind]), "kind", kind)
	}
	type series struct{ use, kind, file string }
	var order []series
	earliest := make(map[series]int64)
	for _, s := range c.InUse.Status() {
		for _, item := range s.Items {
			if item.Idle {
				continue
			}
			key, end := series{s.Use, string(item.Kind), item.File}, item.NotAfter.Unix()
			if other, found := earliest[key]; found {
				end = min(end, other)
			} else {
				order = append(order, key)
			}
			earliest[key] = end
		}
	}
	for _, s := range order {
		f.Gauge("warren_certificate_expiry_timestamp_seconds", "Unix time of the earliest expiry among the certificates or revocation lists in use from a file",
			float64(earliest[s]), "file", s.file, "type", s.kind, "use", s.use)
	}
}
