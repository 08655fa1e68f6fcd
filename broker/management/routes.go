package management

import (
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker/management/nodequery"
)

const get, put, post, del = http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete

// handle adds a method of a pattern for callers that have a right.
func (s *Server) handle(method, pattern string, need accessLevel, h handler) {
	s.handleUnless("", method, pattern, need, h)
}

// handleUnless is handle for what a restriction may close to all: closed says why it does; "": it does not.
func (s *Server) handleUnless(closed, method, pattern string, need accessLevel, h handler) {
	s.served = append(s.served, route{method, pattern, need})
	if strings.Contains(pattern, "{node}") {
		h = s.ofNode(h)
	}
	rules := inputRules{route{method, pattern, need}, routeUsages[method+" "+pattern]}
	h = rules.guard(&s.router, s.caughtUp(method, pattern, need, h))
	s.router.handle(method, pattern, s.restricted(closed, need, s.allowed(need, h)))
}

// routes are all that is served. What each is for, reference.txt says.
func (s *Server) routes() {
	s.clusterRoutes()
	s.adminCommandRoutes()
	s.replicaRoutes()
	s.replicationRoutes()
	s.healthRoutes()
	s.vhostRoutes()
	s.userRoutes()
	s.callerRoutes()
	s.policyRoutes()
	s.definitionRoutes()
	s.queueRoutes()
	s.exchangeRoutes()
	s.messageRoutes()
	s.scheduleRoutes()
	s.clientRoutes()
	s.mqttRoutes()
	s.shovelRoutes()
	s.federationRoutes()
	s.linkRoutes()
	s.pluginRoutes()
}

func (s *Server) clusterRoutes() {
	h := s.handle
	h(get, "/api/overview", manager, s.overview)
	h(get, "/api/cluster-name", manager, s.getClusterName)
	h(put, "/api/cluster-name", administrator, s.putClusterName)
	h(get, "/api/nodes", monitor, s.listNodes)
	h(get, "/api/nodes/{node}", monitor, s.getNode)
	h(get, "/api/nodes/{node}/memory", monitor, s.nodeMemory(false))
	h(get, "/api/nodes/{node}/memory/relative", monitor, s.nodeMemory(true))
	for _, tables := range []string{"", "/relative", "/{filter}", "/{filter}/relative"} {
		h(get, "/api/nodes/{node}/memory/ets"+tables, monitor, s.nodeTables)
	}
	h(get, "/api/config/effective", administrator, s.environment)
	h(get, "/api/warren/nodes/{node}/log", administrator, s.nodeLog)
	h(put, "/api/warren/nodes/{node}/maintenance", administrator, s.maintainNode(true))
	h(del, "/api/warren/nodes/{node}/maintenance", administrator, s.maintainNode(false))
	h(del, "/api/warren/nodes/{node}", administrator, s.forgetNode)
	h(del, "/api/reset", administrator, s.resetStatistics)
	h(del, "/api/reset/{node}", administrator, s.resetStatistics)
	h(get, "/api/warren/stuck", manager, s.stuck)
	h(get, eventsPath, manager, s.events)
	h(get, "/api/warren/openapi.json", manager, s.openAPI)
}

func (s *Server) healthRoutes() {
	h := func(path string, need accessLevel, check handler) {
		s.handle(get, "/api/health/checks/"+path, need, check)
	}
	h("is-in-service", anyone, s.inService)
	h("below-node-connection-limit", anyone, s.belowConnectionLimit)
	h("ready-to-serve-clients", anyone, s.readyToServe)
	h("reached-target-cluster-size", anyone, s.reachedSize)

	h("alarms", manager, s.alarmsCheck(false))
	h("local-alarms", manager, s.alarmsCheck(true))
	h("metadata-store/initialized", manager, s.metadataReady)
	h("metadata-store/initialized/with-data", manager, s.metadataFilled)
	h("certificate-expiration/{within}/{unit}", manager, s.certificates)
	h("port-listener/{port}", manager, s.portListener)
	h("protocol-listener/{protocols}", manager, s.protocolListener)
	h("virtual-hosts", manager, s.virtualHosts)
	h("node-is-quorum-critical", manager, s.quorumCritical)
	for _, scope := range []string{"all-vhosts", "vhost/{vhost}"} {
		h("quorum-queues-without-elected-leaders/"+scope, manager, s.leaderless)
		h("quorum-queues-without-elected-leaders/"+scope+"/pattern/{pattern}", manager, s.leaderless)
	}

	s.handle(get, "/api/healthchecks/node", manager, s.nodeCheck)
	s.handle(get, "/api/healthchecks/node/{node}", manager, s.nodeCheck)
	s.handle(get, "/api/aliveness-test/{vhost}", vhostUser, s.aliveness)
}

func (s *Server) vhostRoutes() {
	h := s.handle
	h(get, "/api/vhosts", manager, s.listVHosts)
	h(get, "/api/vhosts/{vhost}", administrator, s.getVHost)
	h(put, "/api/vhosts/{vhost}", administrator, s.putVHost)
	h(del, "/api/vhosts/{vhost}", administrator, s.deleteVHost)
	h(get, "/api/vhosts/{vhost}/permissions", administrator, scoped(s, s.permissions))
	h(get, "/api/vhosts/{vhost}/topic-permissions", administrator, scoped(s, s.topicPermissions))
	h(get, "/api/vhosts/{vhost}/deletion/protection", administrator, s.vhostProtection)
	h(post, "/api/vhosts/{vhost}/deletion/protection", administrator, s.protectVHost(true))
	h(del, "/api/vhosts/{vhost}/deletion/protection", administrator, s.protectVHost(false))
	h(post, "/api/vhosts/{vhost}/start/{node}", administrator, s.startVHost)

	h(get, "/api/vhost-limits", observer, scoped(s, s.vhostLimits))
	h(get, "/api/vhost-limits/{vhost}", observer, scoped(s, s.vhostLimits))
	h(put, "/api/vhost-limits/{vhost}/{name}", administrator, s.putVHostLimit)
	h(del, "/api/vhost-limits/{vhost}/{name}", administrator, s.deleteVHostLimit)
}

// userRoutes are for users and what they may do.
func (s *Server) userRoutes() {
	h := s.handle
	h(get, "/api/users", administrator, s.listUsers)
	h(get, "/api/users/without-permissions", administrator, s.usersWithoutPermissions)
	h(post, "/api/users/bulk-delete", administrator, s.deleteUsers)
	h(get, "/api/users/{user}", administrator, s.getUser)
	h(put, "/api/users/{user}", administrator, s.putUser)
	h(del, "/api/users/{user}", administrator, s.deleteUser)
	h(get, "/api/users/{user}/permissions", administrator, scoped(s, s.permissions))
	h(get, "/api/users/{user}/topic-permissions", administrator, scoped(s, s.topicPermissions))

	h(get, "/api/permissions", administrator, scoped(s, s.permissions))
	h(get, "/api/permissions/{vhost}/{user}", administrator, s.getPermission)
	h(put, "/api/permissions/{vhost}/{user}", administrator, s.putPermission)
	h(del, "/api/permissions/{vhost}/{user}", administrator, s.deletePermission)

	h(get, "/api/topic-permissions", administrator, scoped(s, s.topicPermissions))
	h(get, "/api/topic-permissions/{vhost}/{user}", administrator, s.getTopicPermissions)
	h(put, "/api/topic-permissions/{vhost}/{user}", administrator, s.putTopicPermission)
	h(del, "/api/topic-permissions/{vhost}/{user}", administrator, s.deleteTopicPermission)
	h(get, "/api/topic-permissions/{vhost}/{user}/{exchange}", administrator, s.getTopicPermissions)
	h(put, "/api/topic-permissions/{vhost}/{user}/{exchange}", administrator, s.putTopicPermission) // the body says which exchange, as in RabbitMQ
	h(del, "/api/topic-permissions/{vhost}/{user}/{exchange}", administrator, s.deleteTopicPermission)

	h(get, "/api/user-limits", administrator, scoped(s, s.userLimits))
	h(get, "/api/user-limits/{user}", owner, scoped(s, s.userLimits))
	h(put, "/api/user-limits/{user}/{name}", administrator, s.putUserLimit)
	h(del, "/api/user-limits/{user}/{name}", administrator, s.deleteUserLimit)
}

// callerRoutes tell clients who they are and what they speak with.
func (s *Server) callerRoutes() {
	h := s.handle
	h(get, "/api/whoami", manager, s.whoami)
	h(post, "/api/login", loggingIn, s.login)
	h(del, "/api/login", manager, s.logout)
	h(get, "/api/auth", manager, s.authSettings)
	h(get, "/api/auth/hash_password/{password}", administrator, s.hashPassword)
	h(get, "/api/auth/attempts/{node}", monitor, s.attempts(nodequery.Attempts))
	h(get, "/api/auth/attempts/{node}/source", monitor, s.attempts(nodequery.AttemptSources))
	h(del, "/api/auth/attempts/{node}", administrator, s.forgetAttempts)
	h(del, "/api/auth/attempts/{node}/source", administrator, s.forgetAttempts)
	h(get, "/api/version", manager, s.version)
	h(get, "/api/feature-flags", manager, s.featureFlags)
	h(put, "/api/feature-flags/{name}/enable", administrator, s.enableFeature)
	h(get, "/api/deprecated-features", manager, s.deprecatedFeatures(false))
	h(get, "/api/deprecated-features/used", manager, s.deprecatedFeatures(true))
}

func (s *Server) policyRoutes() {
	h := s.handle
	of := func(path, closed string, maker accessLevel, x policies) {
		h(get, path, vhostUser, scoped(s, x.all))
		h(get, path+"/{vhost}", vhostUser, scoped(s, x.all))
		s.handleUnless(closed, get, path+"/{vhost}/{name}", maker, x.get)
		s.handleUnless(closed, put, path+"/{vhost}/{name}", maker, x.put)
		s.handleUnless(closed, del, path+"/{vhost}/{name}", maker, x.del)
	}
	of("/api/policies", "", policymaker, policies{s, false})
	of("/api/operator-policies", s.cfg.Restrictions.operatorPolicies(), administrator, policies{s, true})

	h(get, "/api/parameters", policymaker, scoped(s, s.parameters))
	h(get, "/api/parameters/{component}", policymaker, scoped(s, s.parameters))
	h(get, "/api/parameters/{component}/{vhost}", policymaker, scoped(s, s.parameters))
	h(get, "/api/parameters/{component}/{vhost}/{name}", policymaker, s.getParameter)
	h(put, "/api/parameters/{component}/{vhost}/{name}", policymaker, s.putParameter)
	h(del, "/api/parameters/{component}/{vhost}/{name}", policymaker, s.deleteParameter)
	h(get, "/api/global-parameters", policymaker, scoped(s, s.globals))
	h(get, "/api/global-parameters/{name}", policymaker, s.getGlobal)
	h(put, "/api/global-parameters/{name}", policymaker, s.putGlobal)
	h(del, "/api/global-parameters/{name}", policymaker, s.deleteGlobal)
}

// definitionRoutes are for all definitions at once.
func (s *Server) definitionRoutes() {
	for _, path := range exportPaths {
		s.handle(get, path, administrator, s.exportDefinitions)
		s.handle(post, path, administrator, s.importDefinitions)
	}
	s.handle(get, backupPath, administrator, s.getBackup)
	s.restoreRoutes()
}

func (s *Server) queueRoutes() {
	h := s.handle
	h(get, "/api/queues", vhostUser, s.listQueues)
	h(get, "/api/queues/detailed", vhostUser, s.listQueues)
	h(get, "/api/queues/{vhost}", vhostUser, s.listQueues)
	h(get, "/api/queues/{vhost}/{queue}", vhostUser, s.getQueue)
	h(put, "/api/queues/{vhost}/{queue}", vhostUser, s.putQueue)
	h(del, "/api/queues/{vhost}/{queue}", vhostUser, s.deleteQueue)
	h(get, "/api/queues/{vhost}/{queue}/bindings", vhostUser, s.queueBindings)
	h(del, "/api/queues/{vhost}/{queue}/contents", vhostUser, s.purgeQueue)
	h(put, "/api/queues/{vhost}/{queue}/pause", vhostUser, s.pauseQueue(true))
	h(put, "/api/queues/{vhost}/{queue}/resume", vhostUser, s.pauseQueue(false))
	h(post, "/api/queues/{vhost}/{queue}/get", vhostUser, s.getMessages)
	h(post, "/api/queues/{vhost}/{queue}/actions", administrator, s.queueAction)
	h(get, "/api/users/{user}/queues", vhostUser, s.userQueues)
	h(get, "/api/warren/queues/{vhost}/{queue}/explain", vhostUser, s.explain)
	h(get, "/api/warren/queues/{vhost}/{queue}/consumers", vhostUser, s.queueConsumers)
}

// exchangeRoutes are for exchanges and bindings.
func (s *Server) exchangeRoutes() {
	h := s.handle
	h(get, "/api/exchanges", vhostUser, s.listExchanges)
	h(get, "/api/exchanges/{vhost}", vhostUser, s.listExchanges)
	h(get, "/api/exchanges/{vhost}/{exchange}", vhostUser, s.getExchange)
	h(put, "/api/exchanges/{vhost}/{exchange}", vhostUser, s.putExchange)
	h(del, "/api/exchanges/{vhost}/{exchange}", vhostUser, s.deleteExchange)
	h(get, "/api/exchanges/{vhost}/{exchange}/bindings/source", vhostUser, scoped(s, s.ofExchange(true)))
	h(get, "/api/exchanges/{vhost}/{exchange}/bindings/destination", vhostUser, scoped(s, s.ofExchange(false)))
	h(post, "/api/exchanges/{vhost}/{exchange}/publish", vhostUser, s.publishMessage)
	h(post, "/api/exchanges/{vhost}//publish", vhostUser, s.publishMessage) // to the default exchange

	h(get, "/api/bindings", vhostUser, scoped(s, s.bindings))
	h(get, "/api/bindings/{vhost}", vhostUser, scoped(s, s.bindings))
	of := func(ends string, x between) {
		h(get, ends, vhostUser, scoped(s, x.all))
		h(post, ends, vhostUser, x.post)
		h(get, ends+"/{props}", vhostUser, x.get)
		h(del, ends+"/{props}", vhostUser, x.del)
	}
	of("/api/bindings/{vhost}/e/{source}/q/{destination}", between{s, false})
	of("/api/bindings/{vhost}/e/{source}/e/{destination}", between{s, true})
}

// messageRoutes are for single messages: those of a queue, and those that an exchange delays.
func (s *Server) messageRoutes() {
	for _, of := range []string{"queues/{vhost}/{queue}", "exchanges/{vhost}/{exchange}"} {
		path := "/api/warren/" + of + "/messages"
		s.handle(get, path, vhostUser, s.browseMessages)
		for _, what := range []string{"delete", "move", "requeue"} {
			s.handle(post, path+"/"+what, vhostUser, s.operateMessages(what))
		}
	}
}

// clientRoutes are for connections, their channels and consumers.
func (s *Server) clientRoutes() {
	h := s.handle
	h(get, "/api/connections", manager, s.listConnections)
	h(get, "/api/connections/{name}", manager, s.getConnection)
	h(del, "/api/connections/{name}", manager, s.deleteConnection)
	h(get, "/api/connections/{name}/channels", manager, s.connectionChannels)
	h(get, "/api/connections/{name}/sessions", manager, s.connectionSessions)
	h(get, "/api/connections/username/{user}", owner, s.listConnections)
	h(del, "/api/connections/username/{user}", owner, s.deleteConnectionsOf)
	h(get, "/api/vhosts/{vhost}/connections", vhostUser, s.listConnections)

	h(get, "/api/channels", manager, s.listChannels)
	h(get, "/api/channels/{name}", manager, s.getChannel)
	h(get, "/api/vhosts/{vhost}/channels", vhostUser, s.listChannels)

	h(get, "/api/consumers", manager, s.listConsumers)
	h(get, "/api/consumers/{vhost}", manager, s.listConsumers)
}

// pluginRoutes are RabbitMQ's plugins', of which there are none here.
func (s *Server) pluginRoutes() {
	s.handle(get, "/api/extensions", manager, nothing)
}
