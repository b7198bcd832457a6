// Broadcasts through socket.io until SIGTERM, and prints a line of JSON for each event. broadcasts.py describes the events.
//
//   node broadcast.mjs REDIS_PORT
import { once } from 'node:events';
import http from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { createAdapter } from '@socket.io/redis-adapter';
import Redis from 'ioredis';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';

const port = Number(process.argv[2]);
const report = (event) => console.log(JSON.stringify(event));
const reportError = (error) => report({ error: String(error) });

// A message that is sent again could arrive twice. So ioredis must abort it, which the adapter does not handle.
const options = { maxRetriesPerRequest: null, autoResendUnfulfilledCommands: false };
process.on('unhandledRejection', (error) => {
  if (error.name !== 'AbortError') throw error;
});
const connect = () => new Redis(port, '127.0.0.1', options).on('error', () => {}); // the client reconnects automatically

let isRunning = true;
process.on('SIGTERM', () => { isRunning = false; });
const listener = http.createServer().listen(0, '127.0.0.1');
const server = new Server(listener, { adapter: createAdapter(connect(), connect()) });
await once(listener, 'listening');
io(`ws://127.0.0.1:${listener.address().port}`, { transports: ['websocket'] })
  .on('news', (...received) => report({ received }));
setInterval(() => server.fetchSockets().then(({ length }) => report({ sockets: length }), reportError), 200);
report({ ready: true });
for (let sequence = 1; isRunning; ++sequence) {
  server.emit('news', port, sequence);
  report({ done: sequence });
  await sleep(20 + 5 * Math.random());
}
process.exit();
