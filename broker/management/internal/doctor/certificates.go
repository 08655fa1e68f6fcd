package doctor

import (
	"github.com/warrenmq/warren/internal/health"
)

const renewCertificate = "Replace the file with a renewed certificate. The node loads it within seconds, without a restart."

var certificateFindings = map[string]struct{ severity, remedy string }{
	health.CertificateExpiring: {Warning, renewCertificate + " If your certificates are short-lived, lower certificate_expiry_warning."},
	health.CertificateExpired: {Critical,
		renewCertificate + " Until then, new connections that need it fail, so do not restart a node. Remove an expired CA that is no longer needed."},
	health.CertificateNotYetValid: {Critical, "Check the node's clock, or put the previous certificate back until then."},
	health.CertificateReloadFailed: {Warning,
		"Correct the files or their permissions before the next restart. The node retries every few seconds, and uses the previous ones until then."},
	health.RevocationListUnused:   {Warning, "Correct or remove the list, as its evidence says. Until then, a revoked peer may be accepted."},
	health.RevocationListExpiring: {Warning, "Replace the file with the CA's current list, and check the job that downloads it."},
	health.RevocationListExpired: {Critical,
		"Replace the file with the CA's current list. Until then, its certificates may be refused, unless crl_check is best_effort."},
	health.RevocationListMissing: {Critical,
		"Put the CA's current list in the directory, or remove the CA from cacertfile. The node loads the change within seconds."},
}

func explainCertificates(f *Finding, r *health.Report) {
	text := certificateFindings[f.Kind]
	f.Severity, f.Remedy = text.severity, text.remedy
	for _, p := range r.Certificates {
		if p.Kind == f.Kind {
			f.Evidence = append(f.Evidence, p.String()+".")
		}
	}
}

// uncheckedCertificates is not part of the health model, whose verdict a rolling upgrade waits for.
func (c *Cluster) uncheckedCertificates() (texts []string) {
	for _, n := range c.Health.Nodes {
		if r := n.Report; r != nil && r.Waiting == "" && !r.CertificatesChecked {
			texts = append(texts, "The certificates of node "+n.Name+" were not checked, because it runs a release before 0.5.0.")
		}
	}
	return texts
}
