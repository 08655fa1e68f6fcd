package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/health"
)

const renewCertificate = "Replace the file with a renewed certificate. The node loads it within seconds, without a restart."

var certificateFindings = map[string]struct{ severity, verb, remedy string }{
	health.CertificateExpiring: {Warning, "expires at", renewCertificate + " If your certificates are short-lived, lower certificate_expiry_warning."},
	health.CertificateExpired: {Critical, "expired at",
		renewCertificate + " Until then, new connections that need it fail, so do not restart a node. Remove an expired CA that is no longer needed."},
	health.CertificateNotYetValid: {Critical, "is valid only from", "Check the node's clock, or put the previous certificate back until then."},
	health.CertificateReloadFailed: {Warning, "",
		"Correct the files or their permissions before the next restart. The node retries every few seconds, and uses the previous ones until then."},
	health.RevocationListExpiring: {Warning, "expires at", "Replace the file with the CA's current list, and check the job that downloads it."},
	health.RevocationListExpired: {Critical, "expired at",
		"Replace the file with the CA's current list. Until then, its certificates are refused, unless crl_check is best_effort."},
}

func explainCertificates(f *Finding, r *health.Report) {
	text := certificateFindings[f.Kind]
	f.Severity, f.Remedy = text.severity, text.remedy
	for _, p := range r.Certificates {
		if p.Kind != f.Kind {
			continue
		}
		detail := strings.ReplaceAll(p.Error, "\n", "; ")
		if detail == "" {
			detail = fmt.Sprintf("%q %s %s UTC", p.Subject, text.verb, time.Unix(p.At, 0).UTC().Format(time.DateTime))
		}
		f.Evidence = append(f.Evidence, fmt.Sprintf("%s, used by %s: %s.", p.File, strings.Join(p.Uses, ", "), detail))
	}
}
