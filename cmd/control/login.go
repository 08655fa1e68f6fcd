package control

// Login returns the credentials that the client sends. They are empty for the control socket.
func (c *Client) Login() (user, password string) {
	password, _ = c.user.Password()
	return c.user.Username(), password
}
