"""The story of scripts/demo: three nodes of the service catalog show delta batches, a Merkle exchange and Raft."""

import shlex
import signal
import time

from peers.catalog import PATIENCE_SECONDS, Node, Relay
from peers.processes import HOST, Cluster, Failed, free_ports, is_free, within

# For each node: the ports of --listen, --serve and --metrics.
PORTS = [(7901, 7001, 9121), (7902, 7002, 9122), (7903, 7003, 9123)]
# Periodic comparisons are off, so that the damage lasts until the story has shown it.
OPTIONS = ("--member=1", "--member=2", "--member=3", "--repair-interval=0", "--timeout=1000", "--election-timeout=500")
# These have the same length and the same CRC-32C, so one can replace the other unnoticed by any checksum of a file.
RIGHT_ADDRESS, WRONG_ADDRESS = "10.45.78.132:2338", "10.87.46.208:5723"
JOINED = 'phoenix_delta_batches_total{event="joined"}'
REPAIRED = "phoenix_repair_objects_total"
TRANSFERS = 'phoenix_delta_transfers_total{direction="in"}'
LEADER, TERM = 'phoenix_raft_leader_id{group="settings"}', 'phoenix_raft_term{group="settings"}'


def expect(holds, what):
    if not holds:
        raise Failed(f"expected {what}")


def until(done, what):
    return within(PATIENCE_SECONDS, lambda: done() or time.sleep(0.05), what)


def tell(text):
    print("   " + text.strip().replace("\n", "\n   "), flush=True)


class Story:
    def __init__(self, cluster, admin):
        is_usual = all(is_free(port) for each in PORTS for port in each)
        ports = PORTS if is_usual else [free_ports(3) for _ in PORTS]
        self.relays = {(source, target): Relay(ports[target - 1][0])
                       for source in (1, 2, 3) for target in (1, 2, 3) if source != target}
        for number, own in enumerate(ports, 1):
            dials = [relay.port for (source, _), relay in self.relays.items() if source == number]
            # Without addresses, the nodes find no way around the relays.
            Node(cluster, admin, number, own, dials, (*OPTIONS, "--advertise", ""))
        self.nodes = cluster.start()
        self.backends = {}  # this script's own account: the address, the release and the peak of each name
        self.step = 0

    def say(self, text):
        self.step += 1
        print(f"\n{self.step}. {text}", flush=True)

    def running(self):
        return [node for node in self.nodes if node.is_running()]

    def send(self, node, request, *outcomes):
        """Sends a request, and checks that it has one of the outcomes."""
        reply = node.ask(request)[-1]
        tell(f"{node.name}> {request:<40} {reply}")
        expect(reply.partition(":")[0] in outcomes, f"the outcome {' or '.join(outcomes)}, found {reply}")
        if reply.startswith("unconfirmed") and "ok" in outcomes:
            node.until_ok(request)  # the disk or the machine was slow, and later steps rely on the write

    def put(self, node, name, address, release, outcomes=("ok", "unconfirmed")):
        self.send(node, f"put {name} {address} {release} 1", *outcomes)
        self.backends[name] = [address, release, 0]

    def load(self, node, name, connections):
        self.send(node, f"load {name} {connections}", "ok")
        self.backends[name][2] = max(self.backends[name][2], connections)

    def rows(self, wanted=None):
        return [f"backend {name} {address} {release} weight=1 peak={peak}"
                for name, (address, release, peak) in sorted(self.backends.items()) if wanted in (None, release)]

    def until_all_reply(self, request, rows):
        for node in self.running():
            until(lambda: node.ask(request) == [*rows, "ok"], lambda: f"{rows} at {node.name}, found {node.ask(request)},")
        tell(f"=> nodes {', '.join(str(node.number) for node in self.running())} reply to `{request}`:")
        print("".join(f"      {row}\n" for row in rows), end="", flush=True)

    def until_equal(self):
        self.until_all_reply("list", self.rows())

    def isolate(self, node, is_cut=True):
        for ends, relay in self.relays.items():
            if node.number in ends:
                relay.cut(is_cut)

    def until_leader(self):
        """Returns the running node that all running nodes follow."""
        def agreed():
            named = {node.metric(LEADER) for node in self.running()}
            return next((node for node in self.running() if named == {node.number}), None)

        return until(agreed, "a leader")

    def register(self):
        one, two, three = self.nodes
        self.say("Backends register at different nodes. Each write travels in a delta batch.")
        self.put(one, "web1", "10.0.0.1:8080", "blue")
        self.put(two, "web2", "10.0.0.2:8080", "blue")
        self.put(three, "web3", "10.0.0.3:8080", "green")
        self.until_equal()
        expect(all(node.metric(JOINED) >= 2 for node in self.nodes), "each node to have joined the others' batches")

        self.say("The nodes form a Raft group, and agree on the release that gets the traffic.")
        for words in ("bootstrap",), ("add", 2), ("add", 3):
            until(lambda: one.admin("raft", *words, statuses=(0, 1)).returncode == 0, f"raft {words[0]} to succeed")
        until(lambda: all(node.metric('phoenix_raft_voters{group="settings"}') == 3 for node in self.nodes), "three voters")
        self.activate(two, "blue")

    def activate(self, node, release):
        node.until_ok(f"activate {release}")
        tell(f"{node.name}> {'activate ' + release:<40} ok")
        self.until_all_reply("route", self.rows(release))

    def partition(self):
        one, two, three = self.nodes
        self.say("Node 3 is cut off. Both sides accept writes, but only the majority can confirm them, or agree.")
        self.isolate(three)
        self.put(three, "web4", "10.0.0.4:8080", "green", ["unconfirmed"])
        self.load(three, "web1", 900)
        self.send(three, "activate green", "rejected", "unknown")
        self.load(one, "web1", 400)
        self.send(two, "remove web2", "ok", "unconfirmed")
        del self.backends["web2"]
        names = [[row.split()[1] for row in node.ask("list")[:-1]] for node in (two, three)]
        expect(names == [["web1", "web3"], ["web1", "web2", "web3", "web4"]], f"each side to have its own writes, found {names}")
        tell(f"=> node 2 has {', '.join(names[0])}; node 3 has {', '.join(names[1])}")

        self.say("The partition heals. The batches that were held up arrive, and the higher peak wins.")
        self.isolate(three, False)
        self.until_equal()
        expect(three.get("peaks") == {"web1": 900}, f"phoenix-admin to show the peak, found {three.get('peaks')}")

    def crash(self):
        leader = self.until_leader()
        term = leader.metric(TERM)
        self.say(f"Node {leader.number}, the Raft leader, is killed by SIGKILL. The others elect a new one, and go on.")
        leader.kill()
        successor = self.until_leader()
        expect(successor.metric(TERM) > term, f"a term after {term:.0f}")
        tell(f"=> {successor.name} leads, in term {successor.metric(TERM):.0f} instead of {term:.0f}")
        self.activate(successor, "green")
        self.put(successor, "web5", "10.0.0.5:8080", "green")

        self.say(f"Node {leader.number} restarts from its disk, and receives the changes that it has missed.")
        leader.start().ready(PATIENCE_SECONDS)
        self.until_all_reply("route", self.rows("green"))
        tell(f"=> batches that it has joined: {leader.metric(JOINED):.0f}; transfers of the whole state: {leader.metric(TRANSFERS):.0f}")

    def damage(self):
        leader = self.until_leader()
        victim, witness = (node for node in self.nodes if node is not leader)
        self.say(f"The disk of {victim.name} goes bad, in a way that its checksums cannot detect.")
        self.put(victim, "web6", RIGHT_ADDRESS, "green")
        self.until_equal()
        expect(victim.stop(PATIENCE_SECONDS) == 0, f"{victim.name} to stop in order")
        altered = [file.name for file in victim.data.glob("segment-*") if replace(file, RIGHT_ADDRESS, WRONG_ADDRESS)]
        expect(altered, f"{RIGHT_ADDRESS} in the journal of {victim.name}")
        tell(f"This script stops {victim.name}, replaces {RIGHT_ADDRESS} by {WRONG_ADDRESS} in {altered[0]}, and starts it.")
        victim.start().ready(PATIENCE_SECONDS)
        # A new write shows that batches flow. They cannot help, since the node has acknowledged all of them.
        self.load(witness, "web3", 70)
        until(lambda: victim.get("peaks").get("web3") == 70, f"a new write to reach {victim.name}")
        expect(victim.get("backends")["web6"]["address"] == WRONG_ADDRESS, "the damage to outlast the batches")
        tell(f"=> {victim.name} has every batch, but would send the traffic of web6 to {WRONG_ADDRESS}")
        tell(f"$ phoenix-admin diff {witness.address} {victim.address}")
        difference = victim.admin("diff", witness.address, statuses=(1,)).stdout
        tell(difference)
        expect('"backends"' in difference, "the Merkle trees to reveal the damaged object")

        self.say("The nodes compare their Merkle trees, as they do every 30 s by default, and repair the difference.")
        before = victim.metric(REPAIRED)
        tell(f"$ phoenix-admin repair {victim.address}")
        victim.admin("repair")
        until(lambda: victim.metric(REPAIRED) > before, f"{victim.name} to count a repaired object")
        self.until_equal()
        tell(victim.admin("diff", witness.address).stdout)
        expect(victim.metric(TRANSFERS) == 0, "no state transfer to have helped")
        tell(f"=> {REPAIRED} at {victim.name} has risen from {before:.0f} to {victim.metric(REPAIRED):.0f}")


def replace(file, old, new):
    """Overwrites each occurrence of a text in place. Returns True if there was one."""
    content = file.read_bytes()
    if old.encode() not in content:
        return False
    with file.open("r+b") as opened:
        opened.write(content.replace(old.encode(), new.encode()))
    return True


def demonstrate(catalog, admin, stay=False):
    with Cluster(catalog, "demo") as cluster:
        print("Three processes of examples/peer/catalog.cpp, a service catalog for load balancers, linked over TCP.", flush=True)
        story = Story(cluster, admin)
        story.register()
        story.partition()
        story.crash()
        story.damage()
        print("\nAll results were as expected.", flush=True)
        if stay:
            remain(*story.nodes)


def remain(one, two, three):
    print(f"""
The nodes run until Ctrl-C. Their status page is at http://{HOST}:{one.metrics}/
In another terminal:
   admin() {{ {shlex.quote(str(one.admin_program))} "$@" {shlex.join(one.access)}; }}
   admin health {one.address}
   admin get backends {two.address}
   admin raft status {one.address} {two.address} {three.address}
   admin watch {three.address} &
   echo put web7 10.0.0.7:8080 green 1 | nc -w 1 {HOST} {one.port}

Watch the page while you freeze node 3, and let it go on:
   kill -STOP {three.process.pid}; sleep 15; kill -CONT {three.process.pid}""", flush=True)
    try:
        signal.pause()
    except KeyboardInterrupt:
        print()
