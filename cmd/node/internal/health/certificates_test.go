package health

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/certs"
	model "github.com/warrenmq/warren/internal/health"
)

type fixed []certs.Status

func (fixed) Refresh()                 {}
func (f fixed) Status() []certs.Status { return f }

func TestCertificateProblemsAreReportedOnceForAllUses(t *testing.T) {
	valid := func(kind certs.Kind, fromDay, toDay int) certs.Status {
		return certs.Status{Items: []certs.Item{{Kind: kind, NotBefore: time.Now().AddDate(0, 0, fromDay), NotAfter: time.Now().AddDate(0, 0, toDay)}}}
	}
	for name, tc := range map[string]struct {
		status  certs.Status
		warning time.Duration
		want    string
	}{
		"at certbot's renewal": {valid(certs.Certificate, -60, 30), 0, ""},
		"renewal is overdue":   {valid(certs.Certificate, -63, 27), 0, model.CertificateExpiring},
		"short-lived":          {valid(certs.Certificate, -1, 1), time.Hour, ""},
		"expired CA":           {valid(certs.Authority, -9, -1), 0, model.CertificateExpired},
		"idle CA":              {certs.Status{Items: []certs.Item{{Kind: certs.Authority, Idle: true}}}, 0, ""},
		"early":                {valid(certs.Certificate, 1, 90), 0, model.CertificateNotYetValid},
		"weekly list":          {valid(certs.RevocationList, -5, 2), 0, ""},
		"list near its end":    {valid(certs.RevocationList, -29, 1), 0, model.RevocationListExpiring},
		"stale list":           {valid(certs.RevocationList, -8, -1), 0, model.RevocationListExpired},
		"unused list":          {certs.Status{Unused: []string{"delta"}}, 0, model.RevocationListUnused},
		"no list":              {certs.Status{Missing: []string{"none"}}, 0, model.RevocationListMissing},
		"unreadable":           {certs.Status{Error: "permission denied"}, 0, model.CertificateReloadFailed},
	} {
		uses := fixed{tc.status, tc.status}
		uses[0].Use, uses[1].Use = "amqp/ssl", "https"
		found, _ := Certificates{InUse: uses, Warning: tc.warning}.problems()
		if len(found) != min(len(tc.want), 1) || (tc.want != "" && (found[0].Kind != tc.want || len(found[0].Uses) != 2)) {
			t.Errorf("%s: got %+v, want %q", name, found, tc.want)
		}
	}
}
