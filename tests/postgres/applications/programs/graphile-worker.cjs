const assert = require('node:assert/strict');
const { makeWorkerUtils, runOnce } = require('graphile-worker');

const options = { connectionString: process.env.DATABASE_URL };

async function use(queue) {
  await queue.addJob('note', { text: 'replaced' }, { jobKey: 'key' });
  await queue.addJob('note', { text: 'second' }, { jobKey: 'key', priority: 2 });
  await queue.addJob('note', { text: 'first' }, { queueName: 'serial', priority: 1, flags: ['small'] });
  const failing = await queue.addJob('fail', {});

  const notes = [];
  await runOnce({ ...options, taskList: { note: ({ text }) => void notes.push(text), fail: () => Promise.reject(new Error('expected')) } });
  assert.deepEqual(notes, ['first', 'second']);
  const { rows } = await queue.withPgClient((client) => client.query('SELECT task_identifier, last_error FROM graphile_worker.jobs'));
  assert.deepEqual(rows, [{ task_identifier: 'fail', last_error: 'expected' }]);
  assert.equal((await queue.rescheduleJobs([failing.id], { priority: 9 }))[0].priority, 9);
  assert.equal((await queue.completeJobs([failing.id])).length, 1);
  await queue.cleanup({ tasks: ['GC_JOB_QUEUES', 'GC_TASK_IDENTIFIERS'] });
}

makeWorkerUtils(options).then(async (queue) => {
  await (process.argv[2] === 'migrate' ? queue.migrate() : use(queue));
  await queue.release();
});
