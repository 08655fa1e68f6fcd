//go:build long

package incidents

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/test/chaos/testbed"
)

// incident is a fault of a disk, the CPU, the network or the configuration.
type incident struct {
	name   string
	scope  scope
	needs  func() error // checks that the machine can inject the fault; optional
	setUp  func(*stage) // runs before the nodes start; optional
	inject injector
}

type injector func(*stage) (testbed.Fault, error)

// scope says which nodes an incident affects.
type scope int

const (
	metaLeader   scope = iota
	metaFollower       // a node that does not lead the meta group
	firstNode          // n1, for a fault that must be set up before the nodes start
	onePath            // the meta leader and a follower; the clients of both must still be served
	allNodes
)

func infrastructureIncidents() []incident {
	return []incident{
		{"frozen-disk", metaLeader, nil, nil, func(s *stage) (testbed.Fault, error) { return s.victim().FreezeDisk() }},
		{"disk-10-iops", metaLeader, testbed.CanThrottleDisk, nil, func(s *stage) (testbed.Fault, error) { return s.victim().ThrottleDisk(10) }},
		{"read-only-disk", metaLeader, nil, nil, readOnlyDisk},
		{"cpu-4", metaLeader, testbed.CanLimitCPU, nil, cpuQuota(4)},
		{"cpu-1.5", metaLeader, testbed.CanLimitCPU, nil, cpuQuota(1.5)},
		{"loss-10", metaLeader, testbed.CanSelectPackets, nil, blockNode(testbed.Block{Loss: 0.1}.Between)},
		{"loss-25-follower", metaFollower, testbed.CanSelectPackets, nil, blockNode(testbed.Block{Loss: 0.25}.Between)},
		{"one-way-partition", metaLeader, nil, nil, blockNode(testbed.Block{}.Into)},
		{"partial-partition", onePath, nil, nil, blockPath(testbed.Block{})},
		{"inbound-port-closed", metaLeader, nil, nil, blockNode(testbed.Block{Port: testbed.PeerPort}.Into)},
		{"mtu-1400-node", metaLeader, testbed.CanSelectPackets, nil, blockNode(testbed.Block{AboveBytes: 1400}.Between)},
		{"mtu-1400-path", onePath, testbed.CanSelectPackets, nil, blockPath(testbed.Block{AboveBytes: 1400})},
		{"mtu-8500-path", onePath, testbed.CanSelectPackets, nil, blockPath(testbed.Block{AboveBytes: 8500})},
		{"new-addresses", allNodes, nil, nil, func(s *stage) (testbed.Fault, error) { return s.ChangeAddresses(s.affected...) }},
		{"cluster-certificates-expired", allNodes, nil, useClusterCertificates, expireClusterCertificates},
		{"listener-certificate-expired", firstNode, nil, useListenerCertificate, expireListenerCertificate},
		{"256-descriptors", firstNode, nil, func(s *stage) { s.Nodes[0].OpenFiles = 256 }, exhaustDescriptors},
		{"mismatched-secret", metaFollower, nil, nil, mismatchSecret},
	}
}

func cpuQuota(percent float64) injector {
	return func(s *stage) (testbed.Fault, error) { return s.victim().LimitCPU(percent) }
}

func blockNode(rules func(node int, others ...int) []testbed.Block) injector {
	return func(s *stage) (testbed.Fault, error) { return s.BlockPackets(rules(s.victim().ID, s.others...)...) }
}

func blockPath(b testbed.Block) injector {
	return func(s *stage) (testbed.Fault, error) {
		return s.BlockPackets(b.Between(s.affected[0], s.affected[1])...)
	}
}

func readOnlyDisk(s *stage) (testbed.Fault, error) {
	n := s.victim()
	return testbed.Fault{
		Unit: "logged write errors", Count: s.countInLogs(`read-only file system|input/output error`),
		Repair: func() error { return errors.Join(n.Kill(), n.Disk.Remount()) },
	}, n.Disk.MakeReadOnly()
}

func mismatchSecret(s *stage) (testbed.Fault, error) {
	n := s.victim()
	restartWith := func(secret string) error {
		n.Secret = secret
		return errors.Join(n.Stop(s.t.Context(), patience), n.Start())
	}
	original := n.Secret
	return testbed.Fault{
		Unit: "warnings about the secret", Count: s.countInLogs(`(?i)(warn|error).*(secret|decrypt)`),
		Repair: func() error { return restartWith(original) },
	}, restartWith("a secret that no other node has")
}

func useClusterCertificates(s *stage) {
	s.certificates = newCertificates(s.t)
	for _, n := range s.Nodes {
		files := s.certificates.files(n.ID)
		n.Flags = []string{"--cluster-cert", files.Cert, "--cluster-key", files.Key, "--cluster-ca", files.CA}
		n.Flags = append(n.Flags, "--certificate-expiry-warning", "10s") // the CA is valid for only an hour
	}
}

func expireClusterCertificates(s *stage) (testbed.Fault, error) {
	return testbed.Fault{
		Unit: "seconds past the expiry", Count: func() (int, error) { return int(time.Since(s.certificates.expiry).Seconds()), nil },
		Repair: s.certificates.renew,
	}, s.certificates.awaitExpiry()
}

func useListenerCertificate(s *stage) {
	s.certificates = newCertificates(s.t)
	files := s.certificates.files(1)
	s.Nodes[0].Flags = []string{"--tls-listen", ":5671", "--tls-cert", files.Cert, "--tls-key", files.Key}
}

func expireListenerCertificate(s *stage) (testbed.Fault, error) {
	if err := s.certificates.awaitExpiry(); err != nil {
		return testbed.Fault{}, err
	}
	fault := keepConnecting(s, func() (*amqp.Connection, error) {
		return amqp.DialTLS("amqps://guest:guest@"+testbed.Host(1), &tls.Config{RootCAs: s.certificates.ca.Roots(), ServerName: "n1"})
	})
	disconnect := fault.Repair
	fault.Repair = func() error { return errors.Join(disconnect(), s.certificates.renew()) }
	return fault, nil
}

func exhaustDescriptors(s *stage) (testbed.Fault, error) {
	return keepConnecting(s, func() (*amqp.Connection, error) { return amqp.Dial("amqp://guest:guest@" + testbed.Host(1)) }), nil
}

// keepConnecting opens and keeps connections until the fault is repaired, and counts the refusals.
func keepConnecting(s *stage, dial func() (*amqp.Connection, error)) testbed.Fault {
	var open []*amqp.Connection
	var refused atomic.Int64
	stop := repeat(s.t, func() time.Duration {
		conn, err := dial()
		if err != nil {
			refused.Add(1)
			return time.Second / 2
		}
		open = append(open, conn)
		return 20 * time.Millisecond
	})
	return testbed.Fault{Unit: "refused connections", Count: func() (int, error) { return int(refused.Load()), nil }, Repair: func() (err error) {
		stop()
		for _, conn := range open {
			err = errors.Join(err, conn.Close())
		}
		return err
	}}
}
