"""An XMPP client for xmpp_test.go. Usage: client.py PORT USER

It reads JSON lists from standard input, each a method of Client and its arguments, and prints one line for each
stanza that it receives. slixmpp approves subscription requests by itself.
"""
import asyncio
import json
import sys

import slixmpp


class Client(slixmpp.ClientXMPP):
    def __init__(self, user: str) -> None:
        super().__init__(f"{user}@localhost/test", user)
        self.register_plugin("xep_0030")
        self.register_plugin("xep_0184")
        self.add_event_handler("session_start", self.serve)
        self.add_filter("in", self.report)

    def report(self, stanza: slixmpp.ElementBase) -> slixmpp.ElementBase:
        print(str(stanza).replace("\n", " "), flush=True)
        return stanza

    async def serve(self, _: object) -> None:
        await self.get_roster()
        self.send_presence()
        print("logged in", flush=True)
        while line := await asyncio.to_thread(sys.stdin.readline):
            method, *args = json.loads(line)
            getattr(self, "do_" + method)(*args)
        self.disconnect()

    def do_say(self, to: str, body: str) -> None:
        message = self.make_message(to, body, mtype="chat")
        message["request_receipt"] = True
        message.send()

    def do_presence(self, kind: str, to: str = "") -> None:
        self.send_presence(ptype=kind or None, pto=to or None)

    def do_items(self, to: str) -> None:
        self.make_iq_get("http://jabber.org/protocol/disco#items", ito=to).send()


client = Client(sys.argv[2])
client.connect(("127.0.0.1", int(sys.argv[1])), force_starttls=False, disable_starttls=True)
client.loop.run_until_complete(client.disconnected)
