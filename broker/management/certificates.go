package management

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/tlsfiles"
)

// units are the time units of the certificate expiration check.
var units = map[string]time.Duration{
	"days": day, "weeks": 7 * day, "months": 365 * day / 12, "years": 365 * day,
}

const day = 24 * time.Hour

// expiring is a listener with a certificate that expires soon.
type expiring struct {
	Node          string   `json:"node"`
	Protocol      string   `json:"protocol"`
	Interface     string   `json:"interface"`
	Port          int      `json:"port"`
	CertFile      string   `json:"certfile"`
	CACertFile    string   `json:"cacertfile"`
	CertExpires   []string `json:"certfile_expires_on"`
	CACertExpires []string `json:"cacertfile_expires_on"`
}

// certificates checks whether any of this node's TLS listener certificates expires within the period given in the URL path.
func (s *healthAPI) certificates(w http.ResponseWriter, _ *http.Request, p api.Params) error {
	unit, known := units[strings.ToLower(p["unit"])]
	if !known {
		return api.BadRequest("Time unit not recognised. Supported units: days, weeks, months, years.")
	}
	within, err := strconv.ParseInt(p["within"], 10, 64)
	if err != nil || within < 0 || within > int64(math.MaxInt64/unit) {
		return api.BadRequest("Invalid expiration value.")
	}
	until := time.Now().Add(time.Duration(within) * unit)
	list := []expiring{}
	for _, l := range s.health().Listeners {
		cert, ca := expiriesBefore(l.CertFile, until), expiriesBefore(l.CACertFile, until)
		if len(cert)+len(ca) > 0 {
			list = append(list, expiring{l.Node, l.Protocol, l.IPAddress, l.Port, l.CertFile, l.CACertFile, cert, ca})
		}
	}
	if len(list) > 0 {
		return unhealthy("Certificates expiring", map[string]any{"expired": list})
	}
	return healthy(w)
}

// expiriesBefore reads the certificates in file and lists any expiry dates before the given time. For an unusable certificate, it lists a
// description of the problem instead.
func expiriesBefore(file string, until time.Time) []string {
	found := []string{}
	if file == "" {
		return found
	}
	certs, err := readCertificates(file)
	if err != nil {
		return append(found, err.Error())
	}
	for _, c := range certs {
		switch {
		case c.NotBefore.After(time.Now()):
			found = append(found, "Certificate is not yet valid")
		case c.NotAfter.Before(until):
			found = append(found, c.NotAfter.UTC().Format("2006-01-02 15:04:05"))
		}
	}
	return found
}

func readCertificates(file string) (certs []*x509.Certificate, err error) {
	rest, err := tlsfiles.ReadText(file)
	if err != nil {
		return nil, err
	}
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue // the file may also contain a key
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	return certs, nil
}
