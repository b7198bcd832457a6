// Uses a library in a loop until SIGTERM, and prints a line of JSON for each event. libraries.py describes the events.
//
//   node worker.mjs limiter|redlock|socketio REDIS_PORT NAME
import { once } from 'node:events';
import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import Redis from 'ioredis';

const LOCK_SECONDS = 1;
const [library, port, name] = process.argv.slice(2);
const report = (event) => console.log(JSON.stringify(event));
const reportError = (error) => report({ error: String(error) });
const now = () => Number(process.hrtime.bigint()) / 1e9;

function connect(options) {
  return new Redis(Number(port), '127.0.0.1', options).on('error', () => {}); // the client reconnects automatically
}

// Each function returns the step that is repeated.
const libraries = {
  async limiter() {
    const { RateLimiterRedis } = await import('rate-limiter-flexible');
    const storeClient = connect({ maxRetriesPerRequest: 0 }); // a hit that is sent again could count twice
    const limiter = new RateLimiterRedis({ storeClient, points: 1e9, duration: 3600 });
    return async () => {
      const user = `${name}:${Math.floor(now())}`; // each second, all workers race to start a window
      const { consumedPoints } = await limiter.consume(user);
      report({ done: [limiter.getKey(user), consumedPoints] });
    };
  },

  async redlock() {
    const { default: Redlock } = await import('redlock');
    const redlock = new Redlock([connect()], { retryCount: 0 }).on('clientError', reportError);
    return async () => {
      const asked = now();
      const lock = await redlock.lock(`locks:${name}`, 1000 * LOCK_SECONDS).catch(() => null);
      if (!lock) return;
      const acquired = now();
      await sleep(5);
      report({ done: [acquired, Math.min(now(), asked + LOCK_SECONDS)] });
      await lock.extend(1000 * LOCK_SECONDS);
      await lock.unlock();
      await sleep(10);
    };
  },

  async socketio() {
    const { createAdapter } = await import('@socket.io/redis-adapter');
    const { Server } = await import('socket.io');
    const { io } = await import('socket.io-client');
    // A message that is sent again could arrive twice. So ioredis must abort it, which the adapter does not handle.
    const options = { maxRetriesPerRequest: null, autoResendUnfulfilledCommands: false };
    process.on('unhandledRejection', (error) => {
      if (error.name !== 'AbortError') throw error;
    });
    const listener = http.createServer().listen(0, '127.0.0.1');
    const server = new Server(listener, { adapter: createAdapter(connect(options), connect(options), { key: name }) });
    await once(listener, 'listening');
    io(`ws://127.0.0.1:${listener.address().port}`, { transports: ['websocket'] })
      .on('news', (...received) => report({ received }));
    setInterval(() => server.fetchSockets().then(({ length }) => report({ sockets: length }), reportError), 200);
    let sequence = 0;
    return async () => {
      server.emit('news', Number(port), ++sequence);
      report({ done: sequence });
      await sleep(20);
    };
  },
};

let isRunning = true;
process.on('SIGTERM', () => { isRunning = false; });
const step = await libraries[library]();
report({ ready: true });
while (isRunning) {
  await step().catch(reportError);
  await sleep(5 * Math.random());
}
process.exit();
