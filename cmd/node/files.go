package node

// spareFiles are kept for what is no AMQP client: the log, the other nodes, snapshots, HTTP.
const spareFiles = 4096

// withinFiles lets no more clients in than there are files for, of which this process may have most
// open, 0 when that is not known. Without one for its next segment the log ends, and the node with it.
func (c Config) withinFiles(most uint64) Config {
	if most == 0 {
		return c
	}
	clients := most - min(most/2, spareFiles)
	handshakes := min(uint64(c.Auth.MaxHandshakes), clients/4)
	connections := min(uint64(c.MaxConnections), clients-handshakes)
	if connections < uint64(c.MaxConnections) {
		c.Logger.Warn("connection limit lowered because the open file limit is too low; raise it with ulimit -n or LimitNOFILE",
			"open_file_limit", most, "max_connections", connections, "configured_max_connections", c.MaxConnections)
	}
	c.Auth.MaxHandshakes, c.MaxConnections = int(handshakes), int(connections)
	return c
}
