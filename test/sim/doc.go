// Package sim runs whole nodes in virtual time, injects faults, and checks the guarantees that must
// always hold.
//
// A Cluster is a few machines in one testing/synctest bubble: real nodes of cmd/node over a network,
// gossip and disks in memory. Directed tests inject faults by hand. Four kinds of runs draw them
// from a seed:
//
//   - Schedule is a campaign with overlapping faults and the frame-level clients of raw_clients.go. It also
//     replays a node's logs and compares them with the history.
//   - Campaign runs the clients and checks of test/chaos under the same faults, and adds wiped disks
//     and rolling restarts. The cluster must recover after each episode of faults. TestCampaigns uses
//     the AMQP 0-9-1 clients, TestProtocolCampaigns the AMQP 1.0, STOMP and MQTT clients, and TestFeatureCampaigns the
//     workloads for deduplication, transactions and the other features.
//   - SeamCampaign is a campaign with the seam workload, which combines features and protocols in a
//     random topology and changes it during the faults. It adds the faults in seam_faults.go.
//   - Elastic adds, replaces and removes nodes under load.
//
// The faults are listed in faults.go. They include killed and paused processes, power loss, partitions
// that drop or reject, slow, frozen, failing and full disks, bit flips, and separate delays for
// heartbeats, appends and all other calls.
//
// A seed fixes the faults and the clients' choices, but not the order of goroutines. A seed that
// failed once may need several runs to fail again:
//
//	go test ./test/sim -run TestCampaigns -seed 7 -v   # one seed, with the logs of all nodes
//	go test ./test/sim -run TestCampaigns -campaigns 50 -fault pause
package sim
