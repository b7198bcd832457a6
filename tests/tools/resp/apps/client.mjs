// Runs one part of ../clients.py through node-redis.
//
//   node client.mjs data|lock PORT OTHER_PORT PASSWORD
import { deepStrictEqual as same, ok } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from 'redis';

const [part, port, otherPort, password] = process.argv.slice(2);
const connect = (at) => createClient({ url: `redis://127.0.0.1:${at}`, password }).connect();
const [here, there] = await Promise.all([port, otherPort].map(connect));

const parts = {
  async data() {
    same([await here.set('js:text', 'green'), await here.append('js:text', ' tea')], ['OK', 9]);
    same([await here.incrBy('js:count', 5), await here.decr('js:count')], [5, 4]);
    same([await here.sAdd('js:set', ['a', 'b']), await here.sRem('js:set', 'a')], [2, 1]);
    same([await here.hSet('js:hash', { sort: 'green', cups: 1 }), await here.hIncrBy('js:hash', 'cups', 1)], [2, 2]);
    same([await here.expire('js:hash', 1000), await here.set('js:brief', '1', { PX: 1 })], [1, 'OK']);
    same(await here.wait(2, 60000), 2);
    same([await there.mGet(['js:text', 'js:count']), await there.sMembers('js:set')], [['green tea', '4'], ['b']]);
    same({ ...await there.hGetAll('js:hash') }, { sort: 'green', cups: '2' });
    ok(await there.ttl('js:hash') > 0);
    while (await there.exists('js:brief')) await sleep(10);
    let receive;
    const message = new Promise((resolve) => { receive = resolve; });
    await there.subscribe('js:news', receive);
    same([await here.publish('js:news', 'ready'), await message], [1, 'ready']);
  },

  async lock() {
    const take = (client, holder) => client.set('raft:js', holder, { NX: true, PX: 100000 });
    const release = (client, holder) => client.sendCommand(['DELEX', 'raft:js', 'IFEQ', holder]);
    same([await take(here, 'ann'), await take(there, 'bob')], ['OK', null]);
    same(await here.sendCommand(['SET', 'raft:js', 'ann', 'IFEQ', 'ann', 'PX', '900000']), 'OK');
    ok(await there.pTTL('raft:js') > 100000);
    same([await release(there, 'bob'), await release(here, 'ann'), await take(there, 'bob')], [0, 1, 'OK']);
  },
};

await parts[part]();
process.exit();
