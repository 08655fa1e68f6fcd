// Package sim runs whole nodes in virtual time, injects faults, and checks Warren's invariants.
//
// A Cluster is a few machines in one testing/synctest bubble. The nodes are real (see cmd/node), but the network, gossip and disks are
// simulated in memory. Directed tests inject specific faults. These functions generate random faults from a seed:
//
//   - Schedule runs a campaign with overlapping faults and the frame-level clients of raw_clients.go. It also
//     replays a node's logs and compares them with the history.
//   - Campaign runs the clients and checks of test/chaos under the same faults, and adds wiped disks
//     and rolling restarts. The cluster must recover after each episode of faults. TestCampaigns uses
//     the AMQP 0-9-1 clients. TestProtocolCampaigns uses the AMQP 1.0, STOMP and MQTT clients.
//     TestFeatureCampaigns uses the workloads for deduplication, transactions and the other features.
//   - SeamCampaign runs the seam workload and adds the faults in seam_faults.go. That workload combines
//     features and protocols in a random topology, and changes the topology during faults.
//   - LastingCampaign keeps one fault from lasting_faults.go in place, and checks that the healthy majority serves its clients.
//   - RevertCampaign takes one disk, a majority or all disks back in time, with the faults of test/chaos/reverts.
//   - BalancerCampaign injects faults into a move that the balancer has started.
//   - ReplicaCampaign changes replica counts and deletes queues, with a standby attached and a node down in either cluster.
//   - Elastic adds, replaces and removes nodes under load.
//
// The faults are listed in faults.go. A process can be killed or paused, or lose power. A partition can drop or reject traffic. A disk can
// be slow, frozen, failing, full or corrupt. Heartbeats, appends and other calls can each be delayed separately.
//
// The nodes have the server's defaults, and some seeds place queues differently (test/chaos/variant).
// Two of every seven seeds, starting with 1 and 3, run with tracing (traces.go).
//
// A seed determines the faults and the clients' choices, but not goroutine scheduling. Reproducing a failure may therefore take several
// attempts:
//
//	go test -tags system ./test/sim -run TestCampaigns -seed 7 -v   # one seed, with the logs of all nodes
//	go test -tags system ./test/sim -run TestCampaigns -campaigns 50 -fault pause
package sim
