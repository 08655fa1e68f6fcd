package config

import "github.com/warrenmq/warren/broker/tlsfiles"

// warnOfCertificates warns about certificates and revocation lists that load, but need attention. syslog may be nil.
func (s *Settings) warnOfCertificates(syslog *tlsfiles.Outgoing) {
	c := s.Node
	c.Certificates.Syslog = syslog
	s.Warnings = append(s.Warnings, c.CertificateWarnings()...)
}
