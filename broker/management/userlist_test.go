package management

import "testing"

func TestUsersAreListedWithTheirVHostsOnRequest(t *testing.T) {
	w := newWorld(t)
	w.addUser("ann", "management", "v", "/")
	w.addUser("bob", "management")
	const list = "GET /api/users?page=1&columns=name,vhosts"
	w.steps([]step{
		{list + "&name=ann&with_vhosts=true", 200, `[{"name":"ann","vhosts":["/","v"]}]`},
		{list + "&name=bob&with_vhosts=true", 200, `[{"name":"bob"}]`},
		{list + "&name=ann", 200, `[{"name":"ann"}]`},
	})
}
