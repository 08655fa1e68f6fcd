package auth

import "strings"

func (p *TopicPermission) expression(a Access) string {
	if a == Write {
		return p.Write
	}
	return p.Read
}

// expand puts the client's values, which mean themselves, where their names stand.
func expand(expression, user, vhost string) string {
	if !strings.Contains(expression, "{") {
		return expression
	}
	return FillExpression(expression, "{username}", user, "{vhost}", vhost)
}
