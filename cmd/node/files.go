package node

// spareFiles is the number of file descriptors reserved for the log, cluster connections, snapshots and HTTP.
const spareFiles = 4096

// withinFiles lowers the connection limits to fit the open file limit, which is 0 if unknown. If the log could not open
// its next segment, the node would stop.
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
