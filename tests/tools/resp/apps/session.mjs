// A page that shows a value from the session of its visitor. ?set=VALUE sets it, &seconds=N is the session's
// lifetime, and ?end ends the session.
//
//   node session.mjs PORT REDIS_PORT
import http from 'node:http';
import { RedisStore } from 'connect-redis';
import session from 'express-session';
import { createClient } from 'redis';

const [port, redisPort] = process.argv.slice(2);
const client = createClient({ url: `redis://127.0.0.1:${redisPort}` });
client.on('error', (error) => console.error(error.message)); // the client reconnects automatically
await client.connect();
const withSession = session({ store: new RedisStore({ client }), secret: 'loopback', resave: false, saveUninitialized: false });

http.createServer((request, response) => withSession(request, response, (error) => {
  const answer = (failure, value = null) => {
    response.statusCode = failure ? 500 : 200;
    response.end(failure ? String(failure) : JSON.stringify(value));
  };
  if (error) return answer(error);
  const asked = new URL(request.url, 'http://127.0.0.1').searchParams;
  if (asked.has('end')) return request.session.destroy(answer);
  if (asked.has('set')) {
    request.session.value = asked.get('set');
    request.session.cookie.maxAge = 1000 * Number(asked.get('seconds') ?? 3600);
    return request.session.save((failure) => answer(failure, asked.get('set')));
  }
  return answer(null, request.session.value);
})).listen(Number(port), '127.0.0.1');
