const assert = require('node:assert/strict');
const { appendFileSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const PgBoss = require('pg-boss');

const boss = new PgBoss(process.env.DATABASE_URL).on('error', console.error);

const steps = {
  async migrate() {
    await boss.createQueue('numbers', { retryLimit: 10, expireInSeconds: 8 });
    await boss.createQueue('failures');
    await boss.createQueue('mail', { deadLetter: 'failures' });
    await boss.createQueue('unique', { policy: 'short' });
  },

  async use() {
    const id = await boss.send('mail', { to: 'a' }, { retryLimit: 1, priority: 5 });
    await boss.insert([{ name: 'mail', data: { to: 'b' } }, { name: 'mail', startAfter: new Date(Date.now() + 1e7) }]);
    for (const state of ['retry', 'failed']) {
      assert.equal((await boss.fetch('mail'))[0].id, id);
      await boss.fail('mail', id, { reason: 'bounced' });
      assert.equal((await boss.getJobById('mail', id)).state, state);
    }
    assert.deepEqual((await boss.fetch('failures'))[0].data, { to: 'a' });
    assert.deepEqual((await boss.fetch('mail', { batchSize: 5 })).map((job) => job.data), [{ to: 'b' }]);

    await boss.subscribe('signup', 'unique');
    await boss.publish('signup', {});
    assert.equal(await boss.send('unique', {}), null);
    await boss.schedule('unique', '0 3 1 1 *');
    assert.equal((await boss.getSchedules()).length, 1);
    await boss.maintain();
    assert.equal((await boss.countStates()).queues.mail.all, 3);
    await boss.purgeQueue('unique');
    await boss.deleteQueue('unique');
    assert.equal((await boss.getSchedules()).length, 0);
  },

  async produce() {
    for (let number = 0; number < Number(process.argv[3]); await sleep(30)) {
      if (await boss.send('numbers', { number }).catch(console.error)) appendFileSync('acknowledged', `${number++}\n`);
    }
  },

  async work() {
    await boss.work('numbers', { batchSize: 4, pollingIntervalSeconds: 0.5 }, async (jobs) => {
      await sleep(450);
      for (const { data } of jobs) appendFileSync('executed', `${data.number}\n`);
    });
    await new Promise(() => {});
  },

  /** Retries the jobs of dead workers, and prints the number of unfinished jobs. */
  async recover() {
    await sleep(2000);
    await boss.expire();
    const { all, completed } = (await boss.countStates()).queues.numbers;
    console.log(all - completed);
  },
};

boss.start().then(steps[process.argv[2]]).then(() => boss.stop({ graceful: false }));
