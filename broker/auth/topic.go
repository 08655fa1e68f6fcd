package auth

import "strings"

func (p *TopicPermission) expression(a Access) string {
	if a == Write {
		return p.Write
	}
	return p.Read
}

// expand replaces the variables in expression with the client's values, escaped as literals.
func expand(expression, user, vhost, clientID string) string {
	if !strings.Contains(expression, "{") {
		return expression
	}
	if clientID == "" { // not an MQTT client; leave {client_id} unexpanded, because replacing it with "" could allow more routing keys
		return FillExpression(expression, "{username}", user, "{vhost}", vhost)
	}
	return FillExpression(expression, "{username}", user, "{vhost}", vhost, "{client_id}", clientID)
}
