package amqpclient

// Endpoint returns the host and the port as they were written. Each is "" if it was not given.
func (u URI) Endpoint() (host, port string) { return u.host, u.port }

// WithEndpoint returns u for another listener.
func (u URI) WithEndpoint(host, port string, secure bool) URI {
	u.host, u.port, u.secure = host, port, secure
	return u
}
