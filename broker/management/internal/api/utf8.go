package api

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/topology"
)

// Names must be valid UTF-8, or AMQP clients cannot address them and JSON cannot represent them. Warren 0.1.0 could store invalid
// names, so a request may still use one to read or delete an existing object. It may give either the exact bytes or the form shown in
// listings, which has U+FFFD for each invalid byte.

// checkNames returns a reason to reject invalid UTF-8 in the path or query, or "". Listings show a stored name's invalid bytes as U+FFFD.
// If a name in p has that form, checkNames replaces it with the stored name.
func (s *Gate) checkNames(r *http.Request, c *Caller, p Params) (reason string) {
	if !validValues(r.URL.Query()) {
		return "the query string is not valid UTF-8; percent-encode its values as UTF-8"
	}
	keys := slices.Sorted(maps.Keys(p))
	if i := slices.Index(keys, "vhost"); i > 0 { // resolve the vhost first, because the other names are looked up in it
		keys[0], keys[i] = keys[i], keys[0]
	}
	for _, key := range keys {
		name := p[key]
		if !strings.ContainsRune(name, utf8.RuneError) { // ContainsRune also matches invalid bytes
			continue
		}
		var stored []string
		if r.Method != put && r.Method != post {
			stored = s.storedNames(r, c, p, key)
		}
		if slices.Contains(stored, name) {
			continue
		}
		if !utf8.ValidString(name) {
			return fmt.Sprintf("%s in the path is not valid UTF-8; percent-encode names as UTF-8", pathValue(key, name))
		}
		stored = slices.DeleteFunc(stored, func(s string) bool { return string([]rune(s)) != name })
		if len(stored) > 1 {
			for i := range stored {
				stored[i] = Escaped(stored[i])
			}
			slices.Sort(stored)
			return fmt.Sprintf("%s matches several names that are not valid UTF-8; use one of these in the path: %s", pathValue(key, name), strings.Join(stored, ", "))
		}
		if len(stored) == 1 {
			p[key] = stored[0]
		}
	}
	return ""
}

func pathValue(key, name string) string {
	if key == "password" {
		return "the password"
	}
	return fmt.Sprintf("%s '%s'", key, Escaped(name))
}

func validValues(values url.Values) bool {
	for key, list := range values {
		if !utf8.ValidString(key) || slices.ContainsFunc(list, func(v string) bool { return !utf8.ValidString(v) }) {
			return false
		}
	}
	return true
}

// storedNames lists the names of existing objects of the kind given by a path parameter. It omits objects hidden from the caller.
func (s *Gate) storedNames(r *http.Request, c *Caller, p Params, key string) (names []string) {
	if key == "vhost" {
		return s.Defs.VHosts(c.CanSeeVHost)
	}
	vhost, inVHost := p["vhost"]
	if inVHost && !c.CanAccess(vhost) {
		return nil
	}
	route := strings.Split(sentPath(r), "/") // route[2] is the kind of object, as in /api/queues
	kind, toExchange := route[2], len(route) > 6 && route[6] == "e"
	s.Defs.View(func(t *topology.Topology) {
		switch {
		case key == "queue", key == "destination" && !toExchange:
			for _, q := range t.Queues(vhost) {
				names = append(names, q.Name)
			}
		case key == "exchange", key == "source", key == "destination":
			for _, x := range t.Exchanges(vhost) {
				names = append(names, x.Name)
			}
		case kind == "policies", kind == "operator-policies":
			for _, policy := range t.Policies(vhost, kind == "operator-policies") {
				names = append(names, policy.Name)
			}
		case (kind == "parameters" || kind == "global-parameters") && c.canSetPolicy():
			for _, parameter := range t.ParametersIn(vhost) {
				if key == "name" && parameter.Component == p["component"] {
					names = append(names, parameter.Name)
				}
			}
		}
	})
	return names
}
