// Writes through ioredis until it is killed. ../failover.py describes the arguments and the events.
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";

const report = (event) => console.log(JSON.stringify(event));
const [name, password, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client = new Redis({ sentinels, name, password, sentinelPassword: password });
client.on("error", (error) => report({ error: String(error) }));
report({ ready: createRequire(import.meta.url)("ioredis/package.json").version });
for (let step = 0; ; ++step) {
  try {
    await client.set(`step:${step}`, step);
    report({ done: [step, Number((await client.info("server")).match(/phoenix_id:(\d+)/)[1])] });
  } catch (error) {
    report({ error: String(error) });
  }
  await sleep(2);
}
