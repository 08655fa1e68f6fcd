package management

import (
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/certs"
)

// units are the time units of the certificate expiration check.
var units = map[string]time.Duration{
	"days": day, "weeks": 7 * day, "months": 365 * day / 12, "years": 365 * day,
}

const day = 24 * time.Hour

// expiring is a use of a certificate that expires soon. An outgoing connection has no interface, and the port 0.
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

// certificates checks whether any certificate that this node uses expires within the period given in the URL path.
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
	var list []expiring
	if h := s.health(); h.Certificates != nil {
		for _, status := range h.Certificates() {
			list = append(list, expiringUses(&status, h.Listeners, until)...)
		}
	}
	if len(list) > 0 {
		return unhealthy("Certificates expiring", map[string]any{"expired": list})
	}
	return healthy(w)
}

// expiringUses returns nothing if the certificates last until the given time. Otherwise it returns an element for each listener that uses
// them, or one for an outgoing connection. For an unusable certificate, it lists a description of the problem instead of a date.
func expiringUses(s *certs.Status, all []Listener, until time.Time) (list []expiring) {
	listeners := slices.DeleteFunc(slices.Clone(all), func(l Listener) bool { return l.Protocol != s.Use })
	withIdle := len(listeners) > 0 && listeners[0].CertFile != "" // RabbitMQ checks the whole CA file of a client listener
	cert, ca := expiriesBefore(s.Items, certs.Certificate, withIdle, until), expiriesBefore(s.Items, certs.Authority, withIdle, until)
	switch {
	case s.Error != "" && s.Cert != "":
		cert = append(cert, "Cannot reload: "+s.Error)
	case s.Error != "" && s.CA != "":
		ca = append(ca, "Cannot reload: "+s.Error)
	case len(cert)+len(ca) == 0:
		return nil
	}
	if len(listeners) == 0 {
		listeners = make([]Listener, 1)
		if len(all) > 0 {
			listeners[0].Node = all[0].Node
		}
	}
	for _, l := range listeners {
		list = append(list, expiring{l.Node, s.Use, l.IPAddress, l.Port, s.Cert, s.CA, cert, ca})
	}
	return list
}

func expiriesBefore(items []certs.Item, kind certs.Kind, withIdle bool, until time.Time) []string {
	found := []string{}
	for _, c := range items {
		switch {
		case c.Kind != kind || (c.Idle && !withIdle):
		case c.NotBefore.After(time.Now()):
			found = append(found, "Certificate is not yet valid")
		case c.NotAfter.Before(until):
			found = append(found, c.NotAfter.UTC().Format(time.DateTime))
		}
	}
	return found
}
