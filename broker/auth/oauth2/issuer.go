package oauth2

import (
	"fmt"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// issuerWarningInterval is the shortest time between two issuer warnings for one resource server.
const issuerWarningInterval = time.Minute

// checkIssuer compares a verified token's iss claim with the configured issuer, ignoring a trailing slash. A mismatch can mean that the
// token belongs to another tenant of a provider that signs with the same keys for all tenants. RabbitMQ accepts such tokens, so a mismatch
// is only logged unless VerifyIssuer is set.
func (b *Backend) checkIssuer(s *server, claims jwt.MapClaims) error {
	want := s.signer.Issuer
	got, _ := claims["iss"].(string)
	if want == "" || strings.TrimSuffix(got, "/") == strings.TrimSuffix(want, "/") {
		return nil
	}
	if s.VerifyIssuer {
		return fmt.Errorf("%w: iss is %.200q, but auth_oauth2.verify_issuer requires %q", jwt.ErrTokenInvalidIssuer, got, want)
	}
	now, last := time.Now(), s.issuerWarned.Load()
	if (last == nil || now.Sub(*last) >= issuerWarningInterval) && s.issuerWarned.CompareAndSwap(last, &now) {
		b.logger.Warn("OAuth 2 token accepted although its iss claim differs from the configured issuer; set auth_oauth2.verify_issuer = true to refuse such tokens",
			"iss", fmt.Sprintf("%.200s", got), "issuer", want, "resource_server", s.ID)
	}
	return nil
}
