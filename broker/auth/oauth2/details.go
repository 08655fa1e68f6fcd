package oauth2

import (
	"slices"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// details converts a token's rich authorization requests (RFC 9396) to scopes. Each request lists actions and locations. An action is a
// permission or a user tag. A location looks like cluster:warren/vhost:v/queue:q.
func (s *server) details(claims jwt.MapClaims) (scopes []string) {
	list, _ := claims["authorization_details"].([]any)
	for _, item := range list {
		detail, _ := item.(map[string]any)
		if s.Type == "" || detail["type"] != s.Type {
			continue
		}
		var places []string
		for _, location := range texts(detail["locations"]) {
			if place, ok := s.place(location); ok {
				places = append(places, place)
			}
		}
		for _, action := range texts(detail["actions"]) {
			for _, place := range places {
				switch action {
				case "read", "write", "configure":
					scopes = append(scopes, s.ID+"."+action+":"+place)
				case "management", "policymaker", "monitoring", "administrator":
					scopes = append(scopes, s.ID+".tag:"+action)
				}
				if len(scopes) > scopesMax {
					return scopes // stop early, because the caller rejects a token with this many scopes
				}
			}
		}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// place converts a location from a rich authorization request to the vhost/name/routing-key part of a scope. ours reports whether the
// location refers to this broker.
func (s *server) place(location string) (place string, ours bool) {
	at := make(map[string]string)
	for part := range strings.SplitSeq(location, "/") {
		if key, value, ok := strings.Cut(part, ":"); ok {
			at[key] = value
		}
	}
	cluster, valid := parsePattern(at["cluster"])
	name, isQueue := at["queue"]
	if exchange, isExchange := at["exchange"]; isExchange {
		valid = valid && (!isQueue || name == exchange)
		name, isQueue = exchange, true
	}
	if !isQueue {
		name = "*"
	}
	or := func(key string) string {
		if value, said := at[key]; said {
			return value
		}
		return "*"
	}
	return or("vhost") + "/" + name + "/" + or("routing-key"), valid && at["cluster"] != "" && cluster.match(s.ID)
}

// texts returns the strings in a claim. The claim may be a list or a single string.
func texts(claim any) []string {
	if text, one := claim.(string); one {
		return []string{text}
	}
	return words(claim)
}
