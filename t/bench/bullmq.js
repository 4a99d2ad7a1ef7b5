// bullmq.js PORT JOBS - adds empty jobs and completes them, 50 at a time each,
// and prints the jobs per second. Without arguments it only loads its packages.
const { Queue, Worker } = require("bullmq");
require("ioredis");

async function main(port, jobs) {
  const connection = { host: "127.0.0.1", port };
  const queue = new Queue("bench", { connection });
  const worker = new Worker("bench", async () => {}, {
    connection,
    concurrency: 50,
  });
  await worker.waitUntilReady();

  let toAdd = jobs;
  let toComplete = jobs;
  const add = async () => {
    while (toAdd-- > 0) await queue.add("job", {}, { removeOnComplete: true });
  };
  const completed = new Promise((resolve, reject) => {
    worker.on("completed", () => --toComplete === 0 && resolve());
    worker.on("error", reject);
  });
  const began = performance.now();
  await Promise.all([completed, ...Array.from({ length: 50 }, add)]);
  console.log((jobs * 1000) / (performance.now() - began));
  await worker.close();
  await queue.close();
}

if (process.argv.length > 2) main(...process.argv.slice(2).map(Number));
