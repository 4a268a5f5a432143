import type { Schemas } from '../api/client';
import { useApi } from '../api/hooks';
import { Card, Empty, Facts } from '../components/Card';
import { Chart } from '../components/Chart';
import { Loaded } from '../components/Loaded';
import { Page } from '../components/Page';
import { Banner } from '../components/Status';
import { Table } from '../components/Table';
import { t } from '../i18n/translate';
import { format } from '../lib/format';
import { GroupLagTable } from './groups/GroupLagTable';
import { NODE_COLUMNS } from './nodes/columns';
import { CreateTopic } from './topics/TopicActions';

type Props = { overview: Schemas['Overview'] };

export function OverviewPage() {
  const query = useApi('/overview', {});
  return (
    <Page title={t('Overview')} description="Health, traffic and backlog over the last 15 minutes.">
      {query.data && !query.error && <Alarms overview={query.data} />}
      <Loaded query={query}>
        {(o) => (
          <>
            <Facts
              headline
              items={[
                ['Messages in', format.rate(o.rateIn)],
                ['Messages out', format.rate(o.rateOut)],
                ['Backlog', format.count(o.backlog)],
                ['Topics', format.count(o.topics)],
                ['Consumer groups', format.count(o.groups)],
              ]}
            />
            {o.topics === 0 && o.notices.length === 0 ? (
              <FirstSteps overview={o} />
            ) : (
              <div className="columns">
                <Chart
                  title="Throughput"
                  unit="rate"
                  lines={[
                    { name: t('In'), points: o.inHistory },
                    { name: t('Out'), points: o.outHistory },
                  ]}
                />
                <Chart title="Backlog" unit="count" lines={[{ name: t('Messages'), points: o.lagHistory }]} />
              </div>
            )}
            {o.lagging.length > 0 && (
              <Card title="Groups with the most lag">
                <GroupLagTable groups={o.lagging} />
              </Card>
            )}
            <Card title="Nodes">
              <Table label="Nodes" rows={o.nodes} columns={NODE_COLUMNS} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Alarms({ overview: { alarms, notices } }: Props) {
  if (alarms.length + notices.length === 0) return <Banner tone="good" title={t('All nodes are healthy')} />;
  return alarms.map((a, index) => (
    <Banner key={index} tone={a.outage ? 'bad' : 'warn'} title={`${a.where}: ${a.what}`}>
      {t('Next step: {0}', a.remedy)}
    </Banner>
  ));
}

function FirstSteps({ overview }: Props) {
  return (
    <Card>
      <Empty title="Nothing here yet">
        <p>{t('Create a topic and send it a message, here or from a terminal:')}</p>
        <pre>{`quorate msg send hello "first message" -n ${overview.nameServers[0]}`}</pre>
        <CreateTopic />
      </Empty>
    </Card>
  );
}
