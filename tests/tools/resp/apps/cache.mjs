// A page for one value in a cache: ?key=KEY shows it, &set=VALUE sets it for &seconds=N, and &end deletes it. The value is
// stored under two keys, to test the cache's calls for several keys.
//
//   node cache.mjs PORT REDIS_PORT
import http from 'node:http';
import KeyvRedis from '@keyv/redis';
import Keyv from 'keyv';

const [port, redisPort] = process.argv.slice(2);
const cache = new Keyv(new KeyvRedis(`redis://127.0.0.1:${redisPort}`, { throwOnErrors: true }), { throwOnErrors: true });
cache.on('error', (error) => console.error(error.message)); // the client reconnects automatically

async function serve(asked) {
  const key = asked.get('key');
  const keys = [key, `${key}:copy`];
  if (asked.has('set')) {
    const ttl = 1000 * Number(asked.get('seconds') ?? 3600);
    await cache.setMany(keys.map((each) => ({ key: each, value: asked.get('set'), ttl })));
  } else if (asked.has('end')) {
    await cache.deleteMany(keys);
  }
  const [value, copy] = await cache.getMany(keys);
  if (value !== copy) throw new Error(`expected two equal values, found ${value} and ${copy}`);
  return value ?? null;
}

http.createServer((request, response) => {
  serve(new URL(request.url, 'http://127.0.0.1').searchParams)
    .then((value) => response.end(JSON.stringify(value)))
    .catch((error) => {
      response.statusCode = 500;
      response.end(String(error));
    });
}).listen(Number(port), '127.0.0.1');
